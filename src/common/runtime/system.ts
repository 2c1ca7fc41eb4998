/** The default scheduler, random source, clock and environment, for callers that pass none. */
import { type SchedulerLike, asyncScheduler } from 'rxjs'
import { escapeIndented } from '../base/escape-text.ts'
import type { Environment } from '../ports/environment.ts'
import { runtime, runtimeScheduler } from './runtime.ts'

/** Returns a uniform number in [0, 1), different in every run. */
export function systemRandom(): number {
  return Math.random()
}

/** Returns the wall-clock time, for display only: no behaviour may depend on it. */
export function systemDate(): Date {
  return new Date()
}

/** A `TestScheduler` in run mode counts from 0, decades before any wall clock. */
const RUN_MODE_DIFFERENCE_MS = 86_400_000

/**
 * The `asyncScheduler` with a clock that never goes back: `now()` is the number of milliseconds
 * since the process started. While a `TestScheduler` is in run mode it is its virtual time, as
 * `schedule` is: time is either real or virtual, never both.
 */
export const defaultScheduler: SchedulerLike = {
  now: () => {
    const rxMs = asyncScheduler.now()
    return Math.abs(rxMs - Date.now()) < RUN_MODE_DIFFERENCE_MS ? performance.now() : rxMs
  },
  schedule: asyncScheduler.schedule.bind(asyncScheduler),
}

/** Returns whether `defaultScheduler` is in real time now: no fake timers, and no virtual time. */
export function hasRealTimers(): boolean {
  return setInterval === runtime.setInterval && asyncScheduler.now() >= runtime.startedAtMs
}

/** The environment of a node in production: its I/O goes on under fake timers of a test runner. */
export const systemEnvironment: Environment = {
  scheduler: runtimeScheduler,
  random: systemRandom,
  randomBytes: (count) => crypto.getRandomValues(new Uint8Array(count)),
  monotonicMs: runtime.nowMs,
  atTaskEnd: (work) => void Promise.resolve(work).then(runtime.nextTick),
  timerSlackMs: 100,
  microtask: (work) => runtime.queueMicrotask(work),
  task: (work) => void runtime.setImmediate(work),
  idleTimer: (work, delayMs) => void idleTimeout(work, delayMs),
  warn: (message) => process.emitWarning(escapeIndented(message), 'ClusterWarning'),
}

/** Runs `work` after a real delay, unless the process ends first. @returns cancels it */
export function idleTimeout(work: () => void, delayMs: number): () => void {
  const timer = runtime.setTimeout(work, delayMs).unref()
  return () => runtime.clearTimeout(timer)
}

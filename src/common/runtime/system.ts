/** The default scheduler, random source, clock and environment, for callers that pass none. */
import { type SchedulerLike, asyncScheduler } from 'rxjs'
import { escapeIndented } from '../base/escape-text.ts'
import type { Environment } from '../ports/environment.ts'
import { runtime, runtimeScheduler } from './runtime.ts'

/** Returns an unseeded uniform number in [0, 1). */
export function systemRandom(): number {
  return Math.random()
}

/**
 * Returns the wall-clock time, for calendar dates. It can jump, so never measure a duration with
 * it.
 */
export function systemDate(): Date {
  return new Date()
}

/**
 * If the RxJS clock differs from the wall clock by this much, time is virtual. A `TestScheduler` in
 * run mode counts from 0, decades before the wall clock.
 */
const RUN_MODE_DIFFERENCE_MS = 86_400_000

/**
 * The `asyncScheduler` with a monotonic clock: `now()` returns the milliseconds since the process
 * started. While a `TestScheduler` is in run mode, both `now()` and `schedule` use its virtual
 * time, so real and virtual time never mix.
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

/**
 * The production environment of a node. It uses real timers, so that I/O keeps working under a test
 * runner's fake timers.
 */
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

/**
 * Runs `work` after a real delay, on a timer that does not keep the process alive.
 * @returns a function that cancels the timer
 */
export function idleTimeout(work: () => void, delayMs: number): () => void {
  const timer = runtime.setTimeout(work, delayMs).unref()
  return () => runtime.clearTimeout(timer)
}

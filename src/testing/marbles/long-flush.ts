/**
 * Warns on stderr when a `TestScheduler`'s `flush` may never end. A flush blocks the thread, so
 * neither a test runner's timeout nor a process warning could fire.
 */
import { writeSync } from 'node:fs'
import type { TestScheduler } from 'rxjs/testing'
import { runtime } from '../../common/runtime/runtime.ts'

/**
 * How long a flush may run before the warning. Far longer than an ordinary marble test, and below
 * the 5 s timeout of Vitest and Jest.
 */
const LONG_MS = 3_000
const TIMER =
  'a timer of the test is still running. If it is endless, unsubscribe with ' +
  "expectObservable(source, '^---!'), end it with take or takeUntil, or use simulate. " +
  'node.closed emits only after the test'
const MESSAGES =
  'the nodes are still sending in that frame. Messages take no time, so end an endless exchange ' +
  'with take, or use simulate'

/** Monitors the flushes of one scheduler. It only warns, because a long test may still finish. */
export class LongFlush {
  readonly #scheduler: TestScheduler
  /** Whether a flush is running and has not been reported yet. */
  #isWatching = false
  /** The real time at which the scheduler's current action began. */
  #actionMs = 0

  constructor(scheduler: TestScheduler) {
    this.#scheduler = scheduler
  }

  /**
   * @param wakeUps the scheduler actions that run the nodes. They stop by themselves, so they do
   *   not indicate an endless timer
   */
  watch(flush: () => void, wakeUps: WeakSet<object>): void {
    const { actions } = this.#scheduler
    // Just flush if another `testNodes` call is already monitoring this flush.
    if (Object.hasOwn(actions, 'shift')) return flush()
    const startMs = (this.#actionMs = runtime.nowMs())
    // Intercept `shift`, since `flush` has no hook. Every action is dequeued by `shift`, even one
    // that reschedules itself.
    const shift = (): unknown => {
      const action = Array.prototype.shift.call(actions)
      this.#actionMs = runtime.nowMs()
      if (action && !wakeUps.has(action)) this.#check(startMs, TIMER)
      return action
    }
    Object.defineProperty(actions, 'shift', { value: shift, configurable: true })
    this.#isWatching = true
    try {
      flush()
    } finally {
      this.#isWatching = false
      Reflect.deleteProperty(actions, 'shift')
    }
  }

  /**
   * Call this whenever the nodes get more work. An endless exchange of messages stays within one
   * scheduler action, so `watch` alone would miss it.
   */
  noteWork(): void {
    this.#check(this.#actionMs, MESSAGES)
  }

  #check(sinceMs: number, cause: string): void {
    if (!this.#isWatching || runtime.nowMs() - sinceMs < LONG_MS) return
    this.#isWatching = false
    const place = `the test is at frame ${this.#scheduler.frame} after ${LONG_MS / 1_000} s`
    try {
      writeSync(2, `testNodes: ${place}, and ${cause}\n`)
    } catch {
      // A full or closed stderr must not fail the test.
    }
  }
}

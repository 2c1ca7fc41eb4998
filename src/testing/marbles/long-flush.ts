/**
 * Reports a `flush` of a `TestScheduler` that may never end. A flush blocks its thread, so neither
 * a test runner's timeout nor a process warning would get a turn.
 */
import { writeSync } from 'node:fs'
import type { TestScheduler } from 'rxjs/testing'
import { runtime } from '../../common/runtime/runtime.ts'

/** Far longer than an ordinary marble test, and below the 5 s that Vitest and Jest allow one. */
const LONG_MS = 3_000
const TIMER =
  'a timer of the test is still running. If it is endless, unsubscribe with ' +
  "expectObservable(source, '^---!'), end it with take or takeUntil, or use simulate. " +
  'node.closed emits only after the test'
const MESSAGES =
  'the nodes are still sending in that frame. Messages take no time, so end an endless exchange ' +
  'with take, or use simulate'

/** Watches the flushes of one scheduler. It throws nothing, because a long test may be finite. */
export class LongFlush {
  readonly #scheduler: TestScheduler
  /** Whether a flush is running, and has not been reported. */
  #isWatching = false
  /** The real time at which the scheduler's current action began. */
  #actionMs = 0

  constructor(scheduler: TestScheduler) {
    this.#scheduler = scheduler
  }

  /** @param wakeUps the scheduler's actions that belong to nodes, which end by themselves */
  watch(flush: () => void, wakeUps: WeakSet<object>): void {
    const { actions } = this.#scheduler
    // Another call of `testNodes` is watching this flush.
    if (Object.hasOwn(actions, 'shift')) return flush()
    const startMs = (this.#actionMs = runtime.nowMs())
    // `flush` has no hook, but takes each action with `shift`, also one that reschedules itself.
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

  /** Call it whenever the nodes get more work: an endless exchange never leaves its action. */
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

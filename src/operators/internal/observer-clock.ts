/**
 * Measures how long this process has stalled, so that its own stall is not mistaken for a peer's
 * silence.
 */
import type { SchedulerLike } from 'rxjs'

/**
 * Detects stalls of this process by how late its own timer fires.
 *
 * After a stall, either the overdue timer or a message may be handled first, so both call `check`.
 * The caller subtracts the stall from a peer's silence, and judges the peer only after the sockets
 * have been read.
 */
export class ObserverClock {
  readonly #scheduler: SchedulerLike
  readonly #toleranceMs: number
  #dueMs = Infinity
  #stalledMs = 0

  /** @param toleranceMs how late a timer may fire before the delay counts as a stall */
  constructor(scheduler: SchedulerLike, toleranceMs: number) {
    this.#scheduler = scheduler
    this.#toleranceMs = toleranceMs
  }

  nowMs(): number {
    return this.#scheduler.now()
  }

  /** The total time for which this process has stalled. */
  get stalledMs(): number {
    return this.#stalledMs
  }

  /** Expects the next call of `check` within `delayMs`. */
  expect(delayMs: number): void {
    this.#dueMs = this.nowMs() + delayMs
  }

  /**
   * Returns whether this process has stalled since `expect` was called. Each stall is reported only
   * once.
   */
  check(): boolean {
    const nowMs = this.nowMs()
    const lateMs = nowMs - this.#dueMs
    if (lateMs <= this.#toleranceMs) return false
    this.#stalledMs += lateMs
    this.#dueMs = nowMs
    return true
  }
}

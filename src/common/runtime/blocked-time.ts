/**
 * Measures how much of a disk operation's latency was caused by a blocked event loop.
 *
 * Node.js does not report when a call in the thread pool has really ended. But if a turn of the
 * event loop does not deliver its result, the disk was still working. The time after the last such
 * turn is attributed to the event loop.
 */
import { runtime } from './runtime.ts'

/** The sampling interval, which is 1/25 of the threshold for a slow fsync. */
const TURN_MS = 10
/** An idle event loop completes a turn within this time, so only a longer gap counts as blocked. */
const IDLE_MS = 3 * TURN_MS

/**
 * Sums up the time for which disk results waited for the event loop. It tracks one disk call at a
 * time.
 */
export class BlockedTime {
  totalMs = 0
  /**
   * The pending disk call. `sinceMs` is the latest time at which it was known to be still running.
   */
  #pending: { sinceMs: number } | undefined
  #isTicking = false

  /**
   * Starts measuring a disk call.
   * @returns a wrapper of the callback `done` that also ends the measurement
   */
  until<Args extends unknown[]>(done: (...args: Args) => void): (...args: Args) => void {
    const call = (this.#pending = { sinceMs: runtime.nowMs() })
    this.#tickLater()
    return (...args) => {
      const remainderMs = runtime.nowMs() - call.sinceMs
      if (remainderMs > IDLE_MS) this.totalMs += remainderMs
      if (this.#pending === call) this.#pending = undefined
      done(...args)
    }
  }

  #tickLater(): void {
    if (this.#isTicking) return
    this.#isTicking = true
    runtime.setTimeout(this.#tick, TURN_MS).unref()
  }

  readonly #tick = (): void => {
    this.#isTicking = false
    const [call, atMs] = [this.#pending, runtime.nowMs()]
    if (call === undefined) return
    // If the call is still pending at the next immediate, it was still running at `atMs`, because
    // Node.js delivers thread-pool results between timers and immediates.
    runtime.setImmediate(() => (call.sinceMs = atMs))
    this.#tickLater()
  }
}

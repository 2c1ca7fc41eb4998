/**
 * Measures how long the results of a disk have waited for a blocked event loop.
 *
 * Nothing tells when a call in the thread pool has ended. But a turn of the loop that does not bring
 * its result shows that the disk was still working. The time after the last such turn is the loop's.
 */
import { runtime } from './runtime.ts'

/** The resolution of the measurement: a twenty-fifth of what counts as a slow sync. */
const TURN_MS = 10
/** An idle loop has a turn within this time, so a shorter remainder is still the disk's. */
const IDLE_MS = 3 * TURN_MS

/** For one call at a time. */
export class BlockedTime {
  totalMs = 0
  /** The pending call, with the latest time at which it is known not to have ended. */
  #pending: { sinceMs: number } | undefined
  #isTicking = false

  /** Call it as the work begins. @returns `done`, which then also ends the measurement */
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
    // The loop reads the results of its thread pool between its timers and its immediates.
    runtime.setImmediate(() => (call.sinceMs = atMs))
    this.#tickLater()
  }
}

/** The hedging delay: how long a client waits for one member before it asks the next one too. */
import { ANSWER_MS, SLOW_ANSWER_MS, type StoreRequest } from '../shared/store-requests.ts'

/** A smaller write says nothing about the bandwidth. */
const LARGE_BYTES = 16 * 1024
/** Until a large write has been answered: two hops at 50 kB/s. */
const FIRST_MS_PER_BYTE = 1 / 25
const MARGIN = 1.5
/** Two of five members may fall silent together, and a renewal has only 2.8 s for both. */
const SECOND_ANSWER_MS = ANSWER_MS / 4

/** Learns from the writes of one client. Where they are fast, the first wait is `ANSWER_MS`. */
export class HedgeDelay {
  /** The last two small writes: one alone may have waited for an election. */
  #recentMs: readonly [number, number] = [0, 0]
  #msPerByte = FIRST_MS_PER_BYTE
  #unansweredBytes = 0

  /**
   * Begins an attempt. Call `end` once, with the time that the member took if it has served it.
   *
   * @param timeouts how many connected members have let this request wait too long
   */
  begin(
    request: StoreRequest,
    timeouts: number,
  ): { readonly waitMs: number; end(tookMs?: number): void } {
    const isWrite = request.type === 'propose'
    const bytes = isWrite && request.bytes.length >= LARGE_BYTES ? request.bytes.length : 0
    // It waits behind the large writes before it.
    const loadBytes = bytes === 0 ? 0 : (this.#unansweredBytes += bytes)
    const expectedMs = Math.min(...this.#recentMs) + loadBytes * this.#msPerByte
    const backOff = 2 ** Math.min(2, Math.max(0, timeouts - 2))
    const leastMs = isWrite && timeouts === 1 ? SECOND_ANSWER_MS : ANSWER_MS
    const waitMs = Math.min(SLOW_ANSWER_MS / 2, backOff * Math.max(leastMs, MARGIN * expectedMs))
    const end = (tookMs?: number): void => {
      this.#unansweredBytes -= bytes
      if (tookMs === undefined || !isWrite) return
      if (bytes > 0) this.#msPerByte = tookMs / loadBytes
      else this.#recentMs = [this.#recentMs[1], tookMs]
    }
    return { waitMs, end }
  }
}

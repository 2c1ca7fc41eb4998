/** The hedging delay: how long a client waits for one member before it asks the next one too. */
import { ANSWER_MS, SLOW_ANSWER_MS, type StoreRequest } from '../shared/store-requests.ts'

/** Minimum size of a write that is used to estimate the bandwidth. */
const LARGE_BYTES = 16 * 1024
/** The initial estimate, until a large write has been answered: two hops at 50 kB/s. */
const FIRST_MS_PER_BYTE = 1 / 25
const MARGIN = 1.5
/**
 * The minimum wait for a write's next attempt after its first timeout. Two of five members may fail
 * together, and a lease renewal has only 2.8 s to get past both.
 */
const SECOND_ANSWER_MS = ANSWER_MS / 4

/**
 * Estimates the delay from the latency of a client's writes. If they are fast, the first wait is
 * `ANSWER_MS`.
 */
export class HedgeDelay {
  /**
   * The latencies of the last two small writes. The lower is used, since one may have waited for an
   * election.
   */
  #recentMs: readonly [number, number] = [0, 0]
  #msPerByte = FIRST_MS_PER_BYTE
  #unansweredBytes = 0

  /**
   * Begins an attempt. Call `end` once, with the latency if the member served the request.
   * @param timeouts how often this request has timed out at a connected member
   */
  begin(
    request: StoreRequest,
    timeouts: number,
  ): { readonly waitMs: number; end(tookMs?: number): void } {
    const isWrite = request.type === 'propose'
    const bytes = isWrite && request.bytes.length >= LARGE_BYTES ? request.bytes.length : 0
    // A large write also waits for the unanswered large writes before it.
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

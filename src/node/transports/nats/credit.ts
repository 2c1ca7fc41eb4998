/**
 * Bounds the bytes on their way to one NATS connection. Once the server holds 32 MiB for a slow
 * reader, it stalls everything that the publishers send, to anyone.
 */

/** What every virtual connection may have in flight, so that none waits for another. */
export const BASE_WINDOW_BYTES = 64 * 1024

const SHARED_BYTES = 16 * 2 ** 20
const SHARE_BYTES_MAX = 2 * 2 ** 20
/**
 * The credit that is granted in advance, which saves a busy sender a round trip per burst. Credit
 * cannot be recalled, so only half of `SHARED_BYTES` goes to this.
 */
const ADVANCE_BYTES = 2 ** 20

/** The credit beyond the base windows. */
export class CreditBudget {
  #usedBytes = 0

  /**
   * Returns the share of a connection that holds `heldBytes`, and whose sender has had a backlog.
   *
   * @param recentBytes what has arrived in the last second; more would delay pings on a slow path
   */
  shareFor(heldBytes: number, backlog: number, recentBytes: number): number {
    const free = SHARED_BYTES - this.#usedBytes + heldBytes
    const advance = free > SHARED_BYTES / 2 ? ADVANCE_BYTES : 0
    return Math.min(backlog + advance, SHARE_BYTES_MAX, free, recentBytes)
  }

  /** Takes credit, or returns it if `bytes` is negative. */
  use(bytes: number): void {
    this.#usedBytes += bytes
  }
}

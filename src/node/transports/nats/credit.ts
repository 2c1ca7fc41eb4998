/**
 * Limits the bytes in flight to one NATS connection. If the server buffers 32 MiB for a slow
 * reader, it stalls all traffic from the publishers involved, to anyone.
 */

/**
 * The bytes that every virtual connection may always have in flight, so that none can starve
 * another.
 */
export const BASE_WINDOW_BYTES = 64 * 1024

const SHARED_BYTES = 16 * 2 ** 20
const SHARE_BYTES_MAX = 2 * 2 ** 20
/**
 * The credit that is granted beyond a sender's backlog, which saves a busy sender a round trip per
 * burst. Credit cannot be revoked, so advances stop once half of `SHARED_BYTES` is in use.
 */
const ADVANCE_BYTES = 2 ** 20

/** The pool of credit that virtual connections share, in addition to their base windows. */
export class CreditBudget {
  #usedBytes = 0

  /**
   * Returns how much shared credit to grant to a connection that already holds `heldBytes`, and
   * whose sender has had a backlog.
   *
   * @param recentBytes the bytes received in the last second. A larger grant would delay pings on a
   *   slow path
   */
  shareFor(heldBytes: number, backlog: number, recentBytes: number): number {
    const free = SHARED_BYTES - this.#usedBytes + heldBytes
    const advance = free > SHARED_BYTES / 2 ? ADVANCE_BYTES : 0
    return Math.min(backlog + advance, SHARE_BYTES_MAX, free, recentBytes)
  }

  /** Takes credit from the pool, or gives it back if `bytes` is negative. */
  use(bytes: number): void {
    this.#usedBytes += bytes
  }
}

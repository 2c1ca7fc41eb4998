/** A rate limiter with one token bucket per connection. */
import type { ConnectionId } from '../../common/ports/transport.ts'
import { TokenBucket } from '../../common/base/token-bucket.ts'
import { remember } from '../../common/base/remember.ts'

/**
 * The most connections to track. Beyond this, the oldest bucket is dropped, which resets its limit.
 */
const CONNECTIONS_MAX = 4_096

/** A rate limit with a burst allowance. */
export interface Rate {
  readonly perSecond: number
  /** The burst size, in milliseconds of allowance at this rate. */
  readonly burstMs: number
}

/** Tracks each connection's usage against one rate limit. */
export class ConnectionBudget {
  readonly #rate: Rate
  readonly #buckets = new Map<ConnectionId, TokenBucket>()

  constructor(rate: Rate) {
    this.#rate = rate
  }

  /**
   * Returns whether a connection is over its limit. Reads the clock only if the connection has a
   * bucket.
   */
  isExceeded(connection: ConnectionId, monotonicMs: () => number): boolean {
    if (this.#buckets.size === 0) return false
    const bucket = this.#buckets.get(connection)
    return bucket !== undefined && bucket.readyMs > monotonicMs()
  }

  /** Charges `amount` to a connection. It always succeeds, even if it exceeds the limit. */
  spend(connection: ConnectionId, amount: number, nowMs: number): void {
    let bucket = this.#buckets.get(connection)
    if (bucket === undefined) {
      bucket = new TokenBucket(this.#rate.perSecond, this.#rate.burstMs)
      remember(this.#buckets, connection, bucket, CONNECTIONS_MAX)
    }
    bucket.spend(amount, nowMs)
  }

  forget(connection: ConnectionId): void {
    this.#buckets.delete(connection)
  }
}

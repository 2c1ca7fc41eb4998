/** Bounds what each connection may use of something, per second and at once. */
import type { ConnectionId } from '../../common/ports/transport.ts'
import { TokenBucket } from '../../common/base/token-bucket.ts'
import { remember } from '../../common/base/remember.ts'

/** The oldest connection beyond this begins again. */
const CONNECTIONS_MAX = 4_096

/** A rate, and how much of it may be used at once. */
export interface Rate {
  readonly perSecond: number
  /** What the rate gives in this time may be used at once. */
  readonly burstMs: number
}

/** What connections have used of a rate. */
export class ConnectionBudget {
  readonly #rate: Rate
  readonly #buckets = new Map<ConnectionId, TokenBucket>()

  constructor(rate: Rate) {
    this.#rate = rate
  }

  /** Returns whether a connection has to wait. Reads the clock only if it has used anything. */
  isExceeded(connection: ConnectionId, monotonicMs: () => number): boolean {
    if (this.#buckets.size === 0) return false
    const bucket = this.#buckets.get(connection)
    return bucket !== undefined && bucket.readyMs > monotonicMs()
  }

  /** Counts what a connection has used; the last amount may exceed the rate. */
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

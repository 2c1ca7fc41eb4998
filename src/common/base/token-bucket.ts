/**
 * A token bucket whose state is one timestamp: the generic cell rate algorithm (ITU-T I.371, annex
 * A).
 */

/** A rate limiter. It reads no clock: the caller passes the time. */
export class TokenBucket {
  readonly #perSecond: number
  readonly #burstMs: number
  /** The time at which the bucket will be full again, if nothing more is spent. */
  #usedUntilMs = -Infinity

  /** @param burstMs the capacity of the bucket, as the time that it takes to refill */
  constructor(perSecond: number, burstMs: number) {
    this.#perSecond = perSecond
    this.#burstMs = burstMs
  }

  /** The earliest time at which more may be spent. A single `spend` may overdraw the bucket. */
  get readyMs(): number {
    return this.#usedUntilMs - this.#burstMs
  }

  spend(count: number, nowMs: number): void {
    this.#usedUntilMs = Math.max(this.#usedUntilMs, nowMs) + (1_000 * count) / this.#perSecond
  }
}

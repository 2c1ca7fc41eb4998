/** A token bucket in one number: the generic cell rate algorithm (ITU-T I.371, annex A). */

/** Measures whether something stays within a rate; time is an argument. */
export class TokenBucket {
  readonly #perSecond: number
  readonly #burstMs: number
  /** Until when the rate is used up by what was spent. */
  #usedUntilMs = -Infinity

  /** @param burstMs what the rate gives in this time may be spent at once */
  constructor(perSecond: number, burstMs: number) {
    this.#perSecond = perSecond
    this.#burstMs = burstMs
  }

  /** From when on more may be spent. The last amount may exceed what is left. */
  get readyMs(): number {
    return this.#usedUntilMs - this.#burstMs
  }

  spend(count: number, nowMs: number): void {
    this.#usedUntilMs = Math.max(this.#usedUntilMs, nowMs) + (1_000 * count) / this.#perSecond
  }
}

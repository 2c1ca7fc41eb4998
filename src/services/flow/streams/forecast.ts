/**
 * Tells whether a waiting call can still finish within its timeout.
 *
 * Normally it can if the quickest recent call would, so that a burst which fits is served whole.
 * Under lasting overload, every call starts at the last moment that is allowed, and the slower half
 * would be wasted. There must then be time for nearly any recent call. As in CoDel (RFC 8289), a
 * queue that does not go away shows overload.
 */

const SAMPLES = 64
/** One stall, or a cold start, slows all the calls that run at the same time. */
const ROUNDS_MIN = 2
/** A wait of this share of the timeout is long. */
const LONG_WAIT = 1 / 8

/** What a call needs under overload: a multiple of a slow call's time, and a share of its timeout. */
export interface Margin {
  readonly factor: number
  readonly share: number
}

/** Returns whether a call has waited for a good part of its timeout. */
export function isLongWait(waitedMs: number, timeoutMs: number): boolean {
  return waitedMs > 0 && waitedMs >= LONG_WAIT * timeoutMs
}

/** The recent calls of one service, at one caller or one provider. */
export class Forecast {
  isOverloaded = false
  readonly #margin: Margin
  readonly #durationsMs = new Float64Array(SAMPLES)
  #sorted: Float64Array | undefined
  #count = 0
  /** No sample is greater. It spares most calls the sorting. */
  #peakMs = 0
  #rounds = 0
  #roundEndMs = -Infinity
  #lastEndMs = -Infinity
  /** Since when all calls have waited long, and what has counted as long. */
  #queuedSinceMs = Infinity
  #longWaitMs = 0
  #overloadedUntilMs = -Infinity

  constructor(margin: Margin) {
    this.#margin = margin
  }

  /** The duration of the quickest recent call; 0 while that says too little. */
  get quickestMs(): number {
    return this.#rounds >= ROUNDS_MIN ? this.#quantile(0) : 0
  }

  /** Notes that a call waits no longer. */
  started(waitedMs: number, timeoutMs: number, nowMs: number): void {
    // After a pause, the calls may be of another kind.
    if (nowMs - this.#lastEndMs > Math.max(timeoutMs, this.#peakMs)) this.#rounds = 0
    if (isLongWait(waitedMs, timeoutMs)) {
      this.#longWaitMs = LONG_WAIT * timeoutMs
      this.#queuedSinceMs = Math.min(this.#queuedSinceMs, nowMs)
      this.isOverloaded ||= nowMs - this.#queuedSinceMs > timeoutMs
    } else if (waitedMs < this.#longWaitMs) {
      this.#queuedSinceMs = Infinity
      this.isOverloaded &&= nowMs < this.#overloadedUntilMs
    }
  }

  finished(startMs: number, endMs: number): void {
    this.#add(endMs - startMs)
    this.#lastEndMs = endMs
    if (startMs < this.#roundEndMs) return
    this.#rounds++
    this.#roundEndMs = endMs
  }

  /** Notes a call that has started after a long wait, and has run out of time. */
  missed(startMs: number, timeoutMs: number, nowMs: number): void {
    // Its duration is unknown, but longer than this.
    this.#add(1.5 * (nowMs - startMs))
    this.shed(timeoutMs, nowMs)
  }

  /** Notes a call that has waited in vain. */
  shed(timeoutMs: number, nowMs: number): void {
    this.isOverloaded = true
    this.#longWaitMs = LONG_WAIT * timeoutMs
    this.#overloadedUntilMs = nowMs + timeoutMs
  }

  /**
   * @param hasRivals whether another call could use its turn
   * @param mayOutlast whether its handler is allowed to take longer than the timeout
   */
  isTooLate(waitedMs: number, timeoutMs: number, hasRivals: boolean, mayOutlast = false): boolean {
    const { factor, share } = this.#margin
    const leftMs = timeoutMs - waitedMs
    if (waitedMs <= 0 || leftMs > factor * this.#peakMs + share * timeoutMs) return false
    const isStrict = this.isOverloaded && hasRivals
    const [quickMs, usualMs, slowMs] = [
      this.#quantile(0),
      this.#quantile(0.5),
      this.#quantile(0.95),
    ]
    // The other calls say nothing about one whose whole timeout is shorter than they are.
    if ((mayOutlast ? slowMs : quickMs) >= timeoutMs)
      return leftMs <= (isStrict ? share * timeoutMs : 0)
    if (leftMs <= this.quickestMs) return true
    if (!isStrict) return false
    // A call may always wait a little, or a slot could stay empty.
    const waitMsMin = Math.max(timeoutMs - usualMs, timeoutMs / 10) / 4
    return waitedMs > waitMsMin && leftMs < factor * slowMs + share * timeoutMs
  }

  #add(durationMs: number): void {
    this.#durationsMs[this.#count++ % SAMPLES] = durationMs
    this.#peakMs = Math.max(this.#peakMs, durationMs)
    this.#sorted = undefined
  }

  #quantile(share: number): number {
    const count = Math.min(this.#count, SAMPLES)
    this.#sorted ??= this.#durationsMs.subarray(0, count).toSorted()
    this.#peakMs = this.#sorted.at(-1) ?? 0
    return this.#sorted[Math.floor(share * count)] ?? 0
  }
}

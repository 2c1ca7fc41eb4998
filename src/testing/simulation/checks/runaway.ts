/**
 * Decides when a run is so busy that it should be aborted if its marbles can no longer match. A
 * complete run gives a better report, so only a run that may never end is aborted. Work is counted,
 * not timed, so that a seed always gives the same report.
 *
 * The early check compares only the positions of marks. Values are compared at the end. A marble
 * test file whose expected output is missing or being rewritten is aborted only if its output is
 * too long or dense to draw.
 */

/**
 * Work is measured in envelopes. Eight clock events take about as much real time as one envelope.
 */
const EVENTS_PER_ENVELOPE = 8
/** The work at which measuring starts. An ordinary marble test stays below it. */
const WORK_MIN = 2 ** 11
/** The work at which any run counts as a runaway. It takes a few seconds of real time. */
const WORK_MAX = 2 ** 19
/**
 * The number of consecutive quick doublings of the work that indicates exponential growth. A burst
 * or a change of rate causes only one or two.
 */
const QUICK_DOUBLINGS_MIN = 3
/**
 * A doubling of the work is quick if it takes less than this multiple of the previous doubling's
 * time. The ratio is 2 at a steady rate, and 1 under exponential growth.
 */
const QUICK_RATIO = 1.5

/** The explanation in the report of an aborted run. */
export const STOPPED =
  'the run was stopped early, because it is very busy and this lane can no longer match'

/** Detects a run that may never end, by checking its growth each time its work has doubled. */
export class Runaway {
  #nextWork = WORK_MIN
  #lastMs: number | undefined
  /**
   * How much virtual time the last doubling of the work took or, in a series of quick doublings,
   * the quickest one. Comparing only with the last doubling would mistake a steadily rising rate
   * for exponential growth.
   */
  #doublingMs = 0
  #quickDoublings = 0

  /**
   * Returns true if the work is growing exponentially or is very large, at most once per doubling.
   */
  isAt(events: number, envelopes: number, nowMs: number): boolean {
    const work = envelopes + events / EVENTS_PER_ENVELOPE
    if (work < this.#nextWork) return false
    const isLarge = work >= WORK_MAX
    // If virtual time stands still, leave the report to `LivelockDetector`, which gives better
    // advice.
    if (nowMs === this.#lastMs && envelopes < WORK_MAX) return false
    const tookMs = nowMs - (this.#lastMs ?? nowMs)
    this.#quickDoublings = tookMs < QUICK_RATIO * this.#doublingMs ? this.#quickDoublings + 1 : 0
    this.#nextWork = isLarge ? 2 * work : Math.min(2 * work, WORK_MAX)
    this.#lastMs = nowMs
    this.#doublingMs = this.#quickDoublings > 0 ? Math.min(this.#doublingMs, tookMs) : tookMs
    return isLarge || this.#quickDoublings >= QUICK_DOUBLINGS_MIN
  }
}

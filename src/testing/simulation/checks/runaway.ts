/**
 * Detects a runaway: a run with so many envelopes and clock events that it may never end. Such a
 * run is aborted if its marbles can no longer match. Other runs finish, which gives a better
 * report. Detection counts envelopes and events, not real time, so that a seed always gives the
 * same report.
 *
 * The early check compares only the positions and kinds of marks. Values are compared at the end.
 * If a test in a marble file has no expected output yet, or is being rewritten, it is aborted only
 * if its output is too long or dense to draw.
 */

/**
 * The number of clock events that take about as much real time as one envelope. A run's `work` is
 * its envelope count plus its event count divided by this number.
 */
const EVENTS_PER_ENVELOPE = 8
/**
 * The run size (envelopes plus weighted events) at which runaway detection starts. An ordinary
 * marble test stays below it.
 */
const WORK_MIN = 2 ** 11
/**
 * The run size (envelopes plus weighted events) at which even steady growth counts as a runaway.
 * Reaching it takes a few seconds of real time.
 */
const WORK_MAX = 2 ** 19
/**
 * How many times in a row a run's size (envelopes and events) must double quickly to count as
 * exponential growth. A burst or a change of rate causes only one or two quick doublings.
 */
const QUICK_DOUBLINGS_MIN = 3
/**
 * A doubling of a run's size (envelopes and events) is quick if it takes less than this multiple of
 * the previous doubling's time (see `#doublingMs`). The ratio is 2 at a steady rate, and 1 under
 * exponential growth.
 */
const QUICK_RATIO = 1.5

/** The explanation in the report of an aborted run. */
export const STOPPED =
  'the run was stopped early, because it is very busy and this lane can no longer match'

/**
 * Detects a run that may never end. Checks the growth rate each time the run's size, counted in
 * envelopes and events, has doubled.
 */
export class Runaway {
  #nextWork = WORK_MIN
  #lastMs: number | undefined
  /**
   * The virtual time that the run last took to double its count of envelopes and events. During a
   * series of quick doublings, it is the shortest such time, so that a steadily rising rate does
   * not look like exponential growth.
   */
  #doublingMs = 0
  #quickDoublings = 0

  /**
   * Returns true if the count of envelopes and events is growing exponentially or is very large.
   * Checks only when that count has doubled, or first becomes very large.
   */
  isAt(events: number, envelopes: number, nowMs: number): boolean {
    const work = envelopes + events / EVENTS_PER_ENVELOPE
    if (work < this.#nextWork) return false
    const isLarge = work >= WORK_MAX
    // If virtual time stands still, leave the report to `LivelockDetector`, which gives better
    // advice. Make an exception for a huge number of envelopes.
    if (nowMs === this.#lastMs && envelopes < WORK_MAX) return false
    const tookMs = nowMs - (this.#lastMs ?? nowMs)
    this.#quickDoublings = tookMs < QUICK_RATIO * this.#doublingMs ? this.#quickDoublings + 1 : 0
    this.#nextWork = isLarge ? 2 * work : Math.min(2 * work, WORK_MAX)
    this.#lastMs = nowMs
    this.#doublingMs = this.#quickDoublings > 0 ? Math.min(this.#doublingMs, tookMs) : tookMs
    return isLarge || this.#quickDoublings >= QUICK_DOUBLINGS_MIN
  }
}

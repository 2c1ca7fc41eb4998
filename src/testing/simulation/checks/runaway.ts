/**
 * Decides when a run with a wrong lane is given up. A whole run gives the better report, so only one
 * that may never end is. Work is counted and not timed, so that a seed always gives the same report.
 *
 * Only the positions of marks count here; values are compared at the end. A text test that is being
 * rewritten, or has no output yet, throws only if a lane cannot be drawn.
 */

/** Work is counted in envelopes. This many events of the clock take about as long as one. */
const EVENTS_PER_ENVELOPE = 8
/** More than an ordinary marble test has. */
const WORK_MIN = 2 ** 11
/** A few seconds of real time. */
const WORK_MAX = 2 ** 19
/** A burst, or a change of pace, makes one or two doublings quick. */
const QUICK_DOUBLINGS_MIN = 3
/** Each doubling takes twice as long as the last at a steady pace, and as long in a storm. */
const QUICK_RATIO = 1.5

/** What the report of such a run says. */
export const STOPPED =
  'the run was stopped early, because it is very busy and this lane can no longer match'

/** Looks at a run whenever its work has doubled. */
export class Runaway {
  #nextWork = WORK_MIN
  #lastMs: number | undefined
  /**
   * The virtual time of the last doubling, or of the quickest in a series. In a ramp, each doubling
   * takes only a little longer than the last, so that comparison alone would take it for a storm.
   */
  #doublingMs = 0
  #quickDoublings = 0

  /** Returns true if the work grows exponentially or is very large, at most once for each doubling. */
  isAt(events: number, envelopes: number, nowMs: number): boolean {
    const work = envelopes + events / EVENTS_PER_ENVELOPE
    if (work < this.#nextWork) return false
    const isLarge = work >= WORK_MAX
    // `LivelockDetector` has the better advice for events that stop time.
    if (nowMs === this.#lastMs && envelopes < WORK_MAX) return false
    const tookMs = nowMs - (this.#lastMs ?? nowMs)
    this.#quickDoublings = tookMs < QUICK_RATIO * this.#doublingMs ? this.#quickDoublings + 1 : 0
    this.#nextWork = isLarge ? 2 * work : Math.min(2 * work, WORK_MAX)
    this.#lastMs = nowMs
    this.#doublingMs = this.#quickDoublings > 0 ? Math.min(this.#doublingMs, tookMs) : tookMs
    return isLarge || this.#quickDoublings >= QUICK_DOUBLINGS_MIN
  }
}

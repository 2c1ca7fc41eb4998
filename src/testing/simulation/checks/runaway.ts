/**
 * Decides when a run with a wrong lane is given up. A whole run gives the better report, so only one
 * that may never end is. Work is counted and not timed, so that a seed always gives the same report.
 */

/** In events and envelopes: more than an ordinary marble test has. */
const WORK_MIN = 2 ** 13
/** A few seconds of real time. */
const WORK_MAX = 2 ** 19

/** What the report of such a run says. */
export const STOPPED =
  'the run was stopped early, because it is very busy and this lane can no longer match'

/** Looks at a run whenever its work has doubled. */
export class Runaway {
  #nextWork = WORK_MIN
  #lastMs: number | undefined
  /** The virtual time that the last doubling took. At a steady pace, each takes twice as long. */
  #doublingMs = 0

  /** Returns true if the work grows exponentially or is very large, at most once for each doubling. */
  isAt(work: number, nowMs: number): boolean {
    if (work < this.#nextWork) return false
    const isLarge = work >= WORK_MAX
    if (nowMs === this.#lastMs && !isLarge) return false
    const tookMs = nowMs - (this.#lastMs ?? nowMs)
    const isGrowing = tookMs > 0 && tookMs <= this.#doublingMs
    this.#nextWork = isLarge ? 2 * work : Math.min(2 * work, WORK_MAX)
    this.#lastMs = nowMs
    this.#doublingMs = tookMs
    return isLarge || isGrowing
  }
}

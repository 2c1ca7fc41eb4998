/**
 * Decides how much time the backlogs of a thread get in one turn of the event loop, beyond their
 * usual slices: about as much as the application's other work has taken.
 *
 * What a subscriber does after a query or a timer looks like other work. Extra time would cause
 * more of it, which would earn more extra time. So the extra cycles at most double from turn to
 * turn, and are halved if the other work has grown with them. After a slow query, that growth shows
 * only many turns later. So the number of calls and replies that a turn starts doubles only once
 * per second, and not at all while a replica, a lease or `maxTurnMs` asks for short turns.
 */
import { TASK_MS_MAX } from '../environment.ts'

/**
 * What a handler does after its first `await` cannot be timed when it starts, so a slice also ends
 * after this many starts.
 */
export const STARTS_PER_SLICE = 32
/**
 * After a longer turn or pause, the budgets start small again. A doubling thus gives turns of at
 * most 2 s, which do not yet make a link unresponsive.
 */
export const LOOP_TURN_MS_MAX = 1_000
/** The most extra time in one turn: a tenth of Raft's default election timeout. */
const EXTRA_MS_MAX = 100
/**
 * Extra cycles fill a turn up to this length, so that a doubling stays below `LOOP_TURN_MS_MAX`.
 */
const LIMIT_MS = 450
/** Other work that grows by this share is blamed on the extra cycles. The first would add 100%. */
const GROWTH_MAX = 0.75
/** The starts of a turn double after this time, within which most queries return. */
const QUERY_MS = 1_000

/**
 * Returns the length of the first slice of an inbox, or of handlers, after a wait for the event
 * loop. They get a tenth of the time even without extra cycles, because their senders' timeouts are
 * running.
 */
export function sliceMsAfter(waitedMs: number): number {
  return Math.max(TASK_MS_MAX, waitedMs / 10)
}

/** The budget for extra cycles. In one cycle, each waiting backlog gets one slice. */
export class ExtraTime {
  /** The extra cycles since the latest grant. */
  cycles = 0
  /** Each returns the longest turn that its owner, such as a lease, can bear now. */
  readonly limits = new Set<() => number>()
  #cyclesMax = 0
  /** The most starts that a turn may have, and that one has had since that bound was set. */
  #starts = { max: 0, most: 0, sinceMs: -Infinity }
  /** When the latest grant runs out. */
  #untilMs = -Infinity
  /** What other work took in the latest long turn that followed no extra cycle. */
  #baseMs = 0

  /** Sets the budget after a turn in which other work took `otherMs`, and the backlogs `ownMs`. */
  grant(otherMs: number, ownMs: number, nowMs: number): void {
    if (nowMs - this.#untilMs > LOOP_TURN_MS_MAX) this.cycles = this.#starts.most = 0
    if (this.cycles === 0) this.#baseMs = otherMs
    const hasGrown = otherMs - this.#baseMs > Math.min(EXTRA_MS_MAX, GROWTH_MAX * this.#baseMs)
    this.#cyclesMax = hasGrown ? Math.floor(this.cycles / 2) : Math.max(1, 2 * this.cycles)
    if (hasGrown || nowMs - this.#starts.sinceMs >= QUERY_MS) {
      const max = hasGrown ? this.#starts.max / 2 : 2 * this.#starts.most
      this.#starts = { max: Math.max(max, 2 * STARTS_PER_SLICE), most: 0, sinceMs: nowMs }
    }
    this.cycles = 0
    this.#untilMs = nowMs + Math.max(0, this.#extraMs(otherMs, ownMs))
  }

  /** Returns whether another slice may follow in a turn that has had this many starts. */
  allows(starts: number, nowMs: number): boolean {
    this.#starts.most = Math.max(this.#starts.most, starts)
    const startsMax = this.limits.size > 0 ? STARTS_PER_SLICE : this.#starts.max
    return this.cycles < this.#cyclesMax && starts < startsMax && nowMs < this.#untilMs
  }

  #extraMs(otherMs: number, ownMs: number): number {
    let turnMs = LIMIT_MS
    for (const limit of this.limits) turnMs = Math.min(turnMs, limit())
    return Math.min(EXTRA_MS_MAX, otherMs - ownMs, turnMs - otherMs - ownMs)
  }
}

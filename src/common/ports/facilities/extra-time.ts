/**
 * Decides how much extra time the backlogs (queued work of the library) get in one turn of the
 * event loop, beyond their usual time slices. The aim is about as much time as the application's
 * other work has taken.
 *
 * What a subscriber does after a query or a timer looks like other work. Extra time would cause
 * more of that work, which would earn more extra time. To damp this feedback loop, the extra cycles
 * at most double from turn to turn, and are halved if the other work has grown with them. After a
 * slow query, that growth shows only many turns later. So the number of calls and replies that a
 * turn starts doubles only once per second, and not at all while a replica, a lease or `maxTurnMs`
 * asks for short turns.
 */
import { TASK_MS_MAX } from '../environment.ts'

/**
 * The most handlers or subscriber callbacks to start in one time slice. A time limit alone is not
 * enough, because their work after the first `await` cannot be measured when they start.
 */
export const STARTS_PER_SLICE = 32
/**
 * After an event-loop turn or pause longer than this, the extra-time budgets are reset. Doubling a
 * budget thus gives turns of at most 2 s, too short to make a link unresponsive.
 */
export const LOOP_TURN_MS_MAX = 1_000
/** The most extra time in one turn: a tenth of Raft's default election timeout. */
const EXTRA_MS_MAX = 100
/**
 * Extra cycles may extend an event-loop turn up to this length. Twice this value is still below
 * `LOOP_TURN_MS_MAX`.
 */
const LIMIT_MS = 450
/**
 * If the application's other work grows by more than this fraction, the extra cycles are assumed to
 * be the cause. If they are, the first extra cycle alone adds 100%.
 */
const GROWTH_MAX = 0.75
/**
 * The interval at which the limit on calls and replies started per turn may double. Most database
 * queries return within this time.
 */
const QUERY_MS = 1_000

/**
 * Returns how long an inbox or a queue of handlers may run before it yields, after it has waited
 * `waitedMs` for the event loop. The result is at least a tenth of the wait, because the senders'
 * timeouts are running. The inbox applies its own upper limit.
 */
export function sliceMsAfter(waitedMs: number): number {
  return Math.max(TASK_MS_MAX, waitedMs / 10)
}

/** The budget for extra cycles. In one cycle, each waiting backlog gets one slice. */
export class ExtraTime {
  /** The number of extra cycles that have run since the last call of `grant`. */
  cycles = 0
  /**
   * Callbacks that each return the longest event-loop turn that their owner, such as a lease, can
   * currently tolerate.
   */
  readonly limits = new Set<() => number>()
  #cyclesMax = 0
  /**
   * The most calls and replies that a turn may start (`max`), and the most that a turn has started
   * (`most`) since that limit was set (`sinceMs`).
   */
  #starts = { max: 0, most: 0, sinceMs: -Infinity }
  /** When the extra time from the last call of `grant` runs out. */
  #untilMs = -Infinity
  /**
   * The baseline for the application's other work: its duration in the last long turn that was not
   * preceded by extra cycles.
   */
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

  /**
   * Returns whether another extra slice may run, given the number of calls and replies that this
   * turn has started.
   */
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

/**
 * Decides how much time the backlogs of a thread get in one turn of the event loop, beyond their
 * usual slices: about as much as the application's other work has taken.
 *
 * What a subscriber does after a query or a timer looks like other work. Extra time would cause more
 * of it, which would earn more extra time. So the extra rounds at most double from turn to turn, and
 * are halved if the other work has grown with them.
 */
import { TASK_MS_MAX } from './environment.ts'

/** The most extra time in one turn: a tenth of Raft's default election timeout. */
const EXTRA_MS_MAX = 100
/** Extra rounds fill a turn up to this length. If one doubles the turn, it stays under a second. */
const LIMIT_MS = 450
/** After a longer turn, all doubling begins anew. Twice this length makes no link unresponsive. */
export const TURN_MS_MAX = 1_000
/** The first extra round doubles the work that backlogs cause. This much growth is taken for that. */
const GROWTH_MAX = 0.75

/**
 * Returns the length of the first slice of an inbox, or of handlers, after a wait for the event loop.
 * They get a tenth of the time even without extra rounds, because their senders' timeouts are running.
 */
export function sliceMsAfter(waitedMs: number): number {
  return Math.max(TASK_MS_MAX, waitedMs / 10)
}

/** The budget for extra rounds. In one round, each waiting backlog gets one slice. */
export class ExtraTime {
  /** The rounds since the latest grant, and the handlers that they have left running. */
  rounds = 0
  handlers = 0
  /** Each returns the longest turn that its owner, such as a lease, can bear now. */
  readonly limits = new Set<() => number>()
  #roundsMax = 0
  #handlersMax = 0
  /** When the latest grant runs out. */
  #untilMs = -Infinity
  /** What other work took in the latest long turn that followed no extra round. */
  #baseMs = 0

  /** Sets the budget after a turn in which other work took `otherMs`, and the backlogs `ownMs`. */
  grant(otherMs: number, ownMs: number, nowMs: number): void {
    if (nowMs - this.#untilMs > TURN_MS_MAX) this.rounds = this.handlers = 0
    if (this.rounds === 0) this.#baseMs = otherMs
    const hasGrown = otherMs - this.#baseMs > Math.min(EXTRA_MS_MAX, GROWTH_MAX * this.#baseMs)
    this.#roundsMax = hasGrown ? Math.floor(this.rounds / 2) : Math.max(1, 2 * this.rounds)
    this.#handlersMax = Math.max(1, 2 * this.handlers)
    this.rounds = this.handlers = 0
    this.#untilMs = nowMs + Math.max(0, this.#extraMs(otherMs, ownMs))
  }

  isLeft(nowMs: number): boolean {
    const hasRoom = this.rounds < this.#roundsMax && this.handlers < this.#handlersMax
    return hasRoom && nowMs < this.#untilMs
  }

  #extraMs(otherMs: number, ownMs: number): number {
    let turnMs = LIMIT_MS
    for (const limit of this.limits) turnMs = Math.min(turnMs, limit())
    return Math.min(EXTRA_MS_MAX, otherMs - ownMs, turnMs - otherMs - ownMs)
  }
}

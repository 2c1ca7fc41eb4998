/**
 * Decides how much time the backlogs of a thread get in one turn of the event loop, beyond their
 * usual slices: about as much as the application's other work has taken.
 *
 * What a subscriber does after a query or a timer looks like other work. Extra time would cause more
 * of it, which would earn more extra time. So the extra rounds at most double from turn to turn, and
 * are halved if the other work has grown with them.
 *
 * A turn that is already at its limit is not shared equally. Inboxes and handlers still get a tenth
 * of it, because the timeouts of their senders are running.
 */
import { TASK_MS_MAX } from './environment.ts'

/** The most extra time in one turn: a tenth of Raft's default election timeout. */
const EXTRA_MS_MAX = 100
/** The usual limit of a turn. If an extra round doubles such a turn, it stays under a second. */
const TURN_MS_MAX = 450
/** A longer turn gets no extra round. Twice this length is too short to make a link unresponsive. */
const STALL_MS = 1_000
const SHARE_MIN = 0.1
/** The first extra round doubles the work that backlogs cause. This much growth is taken for that. */
const GROWTH_MAX = 0.75

/** What has happened in one turn of the event loop. */
export interface Turn {
  /** The time of the application's other work, and that of the backlogs. */
  readonly otherMs: number
  readonly ownMs: number
  /** Whether a handler has started. */
  readonly hasCalls: boolean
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

  /** Sets the budget that follows a turn. */
  grant(turn: Turn, nowMs: number): void {
    if (nowMs - this.#untilMs > STALL_MS) this.rounds = this.handlers = 0
    if (this.rounds === 0) this.#baseMs = turn.otherMs
    const hasGrown = turn.otherMs - this.#baseMs > Math.min(EXTRA_MS_MAX, GROWTH_MAX * this.#baseMs)
    this.#roundsMax = hasGrown ? Math.floor(this.rounds / 2) : Math.max(1, 2 * this.rounds)
    this.#handlersMax = Math.max(1, 2 * this.handlers)
    this.rounds = this.handlers = 0
    this.#untilMs = nowMs + Math.max(0, this.#extraMs(turn))
  }

  isLeft(nowMs: number): boolean {
    const hasRoom = this.rounds < this.#roundsMax && this.handlers < this.#handlersMax
    return hasRoom && nowMs < this.#untilMs
  }

  /** Returns the length of an inbox's slice after a wait. A long one stands in for extra rounds. */
  inboxSliceMs(waitedMs: number): number {
    const leastMs = Math.min(SHARE_MIN * waitedMs, EXTRA_MS_MAX / 2)
    return leastMs > TASK_MS_MAX && waitedMs + leastMs > this.#limitMs() ? leastMs : TASK_MS_MAX
  }

  #extraMs({ otherMs, ownMs, hasCalls }: Turn): number {
    if (ownMs >= otherMs || otherMs > STALL_MS) return 0
    const roomMs = Math.max(this.#limitMs() - otherMs, hasCalls ? SHARE_MIN * otherMs : 0)
    return Math.min(EXTRA_MS_MAX, otherMs - Math.min(ownMs, TASK_MS_MAX), roomMs - ownMs)
  }

  #limitMs(): number {
    let turnMs = TURN_MS_MAX
    for (const limit of this.limits) turnMs = Math.min(turnMs, limit())
    return turnMs
  }
}

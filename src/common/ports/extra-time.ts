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
/** A longer turn gets no extra round. Twice this length is too short to make a link unresponsive. */
const TURN_MS_MAX = 1_000
/** Backlogs get this share of the other work's time even under a limit, so that they still move. */
const SHARE_MIN = 0.1

/** Returns the length of an inbox's slice after a wait. A long one stands in for extra rounds. */
export function sliceMsAfter(waitedMs: number): number {
  return waitedMs > TURN_MS_MAX ? EXTRA_MS_MAX / 2 : TASK_MS_MAX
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
  grant(nowMs: number, otherMs: number, ownMs: number): void {
    if (nowMs - this.#untilMs > TURN_MS_MAX) this.rounds = this.handlers = 0
    if (this.rounds === 0) this.#baseMs = otherMs
    const hasGrown = otherMs > this.#baseMs + EXTRA_MS_MAX
    this.#roundsMax = hasGrown ? Math.floor(this.rounds / 2) : Math.max(1, 2 * this.rounds)
    this.#handlersMax = Math.max(1, 2 * this.handlers)
    this.rounds = this.handlers = 0
    this.#untilMs = nowMs + this.#extraMs(otherMs, ownMs)
  }

  isLeft(nowMs: number): boolean {
    const hasRoom = this.rounds < this.#roundsMax && this.handlers < this.#handlersMax
    return hasRoom && nowMs < this.#untilMs
  }

  #extraMs(otherMs: number, ownMs: number): number {
    if (ownMs >= otherMs || otherMs > TURN_MS_MAX) return 0
    let turnMs = Infinity
    for (const limit of this.limits) turnMs = Math.min(turnMs, limit())
    const bearableMs = Math.max(turnMs - otherMs, SHARE_MIN * otherMs) - ownMs
    return Math.min(EXTRA_MS_MAX, otherMs - Math.min(ownMs, TASK_MS_MAX), bearableMs)
  }
}

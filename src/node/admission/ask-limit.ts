/** Rate-limits the answers to member list requests. */
import type { Peer } from '../../common/model/peer.ts'
import type { Pid } from '../../common/model/pid.ts'

const WINDOW_MS = 1_000
/** The most answers to one pid per window. */
const ANSWERS_PER_PID_MAX = 8
/** The limit on answers per window, summed over all pids. */
const ANSWERS_MAX = 256

/**
 * Counts the answers in the current one-second window. The key is a pid, or a `Peer` object if
 * successive processes reuse the pid.
 */
export class AskLimit {
  readonly #monotonicMs: () => number
  readonly #answersByPid = new Map<Pid | Peer, number>()
  #answers = 0
  #windowStartMs = -Infinity

  constructor(monotonicMs: () => number) {
    this.#monotonicMs = monotonicMs
  }

  /** Returns whether a pid may get another answer now. */
  allows(pid: Pid | Peer): boolean {
    const nowMs = this.#monotonicMs()
    if (nowMs - this.#windowStartMs >= WINDOW_MS) {
      this.#windowStartMs = nowMs
      this.#answersByPid.clear()
      this.#answers = 0
    }
    return this.#answersOf(pid) < ANSWERS_PER_PID_MAX && this.#answers < ANSWERS_MAX
  }

  count(pid: Pid | Peer): void {
    this.#answersByPid.set(pid, this.#answersOf(pid) + 1)
    this.#answers++
  }

  #answersOf(pid: Pid | Peer): number {
    return this.#answersByPid.get(pid) ?? 0
  }
}

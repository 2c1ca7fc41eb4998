/** The epochs of ended sessions: a later session with the same peer needs a larger one. */
import type { Pid } from '../../../common/model/pid.ts'

/** Pids that follow from addresses never come back, and a node may run for years. */
const PEERS_MAX = 4_096

/** The last epoch with each peer that was removed lately, and one bound for all others. */
export class EndedEpochs {
  /** The oldest first. */
  readonly #epochs = new Map<Pid, number>()
  #forgottenMax = 0

  /** Returns an epoch that is larger than those of all ended sessions with a peer. */
  next(to: Pid): number {
    return (this.#epochs.get(to) ?? this.#forgottenMax) + 1
  }

  add(to: Pid, epoch: number): void {
    this.#epochs.delete(to)
    this.#epochs.set(to, epoch)
    for (const [oldest, forgotten] of this.#epochs) {
      if (this.#epochs.size <= PEERS_MAX) return
      this.#epochs.delete(oldest)
      this.#forgottenMax = Math.max(this.#forgottenMax, forgotten)
    }
  }
}

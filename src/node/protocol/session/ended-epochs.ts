/**
 * Remembers the epochs (session counters) of ended sessions, because a later session with the same
 * peer needs a larger epoch.
 */
import type { Pid } from '../../../common/model/pid.ts'

/**
 * The most peers to remember. Pids derived from addresses never return, and a node may run for
 * years.
 */
const PEERS_MAX = 4_096

/**
 * The last epoch used with each recently removed peer, plus one upper bound for all evicted peers.
 */
export class EndedEpochs {
  /** In insertion order, oldest first. */
  readonly #epochs = new Map<Pid, number>()
  #forgottenMax = 0

  /** Returns an epoch larger than that of any ended session with this peer. */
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

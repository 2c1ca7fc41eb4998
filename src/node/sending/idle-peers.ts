/** The sending side's view of the peers of a node with `connect: 'lazy'`. */
import type { Incarnation } from '../../common/model/envelope.ts'
import type { Peers } from '../../common/model/peer.ts'
import type { Pid } from '../../common/model/pid.ts'

/** The peers of a lazy node. Only the peers in use have an outbox. */
export interface IdlePeers {
  readonly members: Peers
  /** Creates a member's outboxes, unless they exist already. */
  wake(pid: Pid): void
  /** Returns whether anything is waiting for a peer, or needs its connection to stay open. */
  isInUse(pid: Pid): boolean
}

/** The last known incarnation of each idle peer, kept to detect restarts. */
export class IdleIncarnations extends Map<Pid, Incarnation | undefined> {
  /** Records the incarnation that has connected. @returns whether it differs from the known one */
  hasRestarted(pid: Pid, incarnation: Incarnation): boolean {
    const known = this.get(pid) ?? incarnation
    this.set(pid, incarnation)
    return known !== incarnation
  }
}

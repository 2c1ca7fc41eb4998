/** What the sending side knows of the peers of a lazy node. */
import type { Incarnation } from '../../common/model/envelope.ts'
import type { Peers } from '../../common/model/peer.ts'
import type { Pid } from '../../common/model/pid.ts'

/** The peers of a lazy node, of which only those in use have an outbox. */
export interface IdlePeers {
  readonly members: Peers
  /** Gives a member its outboxes, unless it has them. */
  wake(pid: Pid): void
  /** Returns whether anything waits for a peer, or holds its connection. */
  isInUse(pid: Pid): boolean
}

/** The last incarnation of each idle peer, by which its restart is noticed. */
export class IdleIncarnations extends Map<Pid, Incarnation | undefined> {
  /** Notes the process that has connected. @returns whether the peer was another one before */
  hasRestarted(pid: Pid, incarnation: Incarnation): boolean {
    const known = this.get(pid) ?? incarnation
    this.set(pid, incarnation)
    return known !== incarnation
  }
}

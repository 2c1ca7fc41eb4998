/** The peers of a node, together with the members whose addresses only the log has. */
import type { Peer, Peers } from '../../../common/model/peer.ts'
import { BehaviorSubject } from 'rxjs'
import type { Pid } from '../../../common/model/pid.ts'
import type { Raft } from '../../consensus/raft/raft-state.ts'

/** Merges both. What the node has from its config or from discovery takes precedence. */
export class MemberPeers {
  readonly merged: BehaviorSubject<Peers>
  /** The addresses that came from the log. The log may replace those. */
  readonly #supplied = new Map<Pid, string>()
  #known: Peers

  constructor(known: Peers) {
    this.#known = known
    this.merged = new BehaviorSubject(known)
  }

  /** @param raft undefined until the storage is open */
  update(known: Peers, raft: Raft | undefined): void {
    const hasNodeChanged = known !== this.#known
    this.#known = known
    const peers = new Map(known)
    // The latest membership counts before it is committed: committing it may need its members.
    const logged = [
      ...(raft?.membership.addresses ?? []),
      ...(raft?.log.membership.addresses ?? []),
    ]
    for (const [pid, peer] of new Map(logged)) {
      const own = known.get(pid)
      if (pid === raft?.pid || (own !== undefined && textOf(own) !== this.#supplied.get(pid)))
        continue
      peers.set(pid, peer)
      this.#supplied.set(pid, textOf(peer))
    }
    // A source of peers that does not know a member has taken it from the node again.
    const isDropped = hasNodeChanged && peers.size > known.size
    if (isDropped || listOf(peers) !== listOf(this.merged.value)) this.merged.next(peers)
  }
}

function textOf({ pid, endpoint, publicKey }: Peer): string {
  return `${pid} ${endpoint} ${publicKey}`
}

function listOf(peers: Peers): string {
  return JSON.stringify([...peers])
}

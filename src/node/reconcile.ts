/**
 * Computes which links to open, close or move, by comparing the current peers with the wanted
 * peers.
 */
import type { Peer, Peers } from '../common/model/peer.ts'
import type { Pid } from '../common/model/pid.ts'

/** The link changes to make. `move` lists the peers whose address has changed. */
export interface Reconciliation {
  readonly close: readonly Pid[]
  readonly open: readonly Peer[]
  readonly move: readonly Peer[]
}

/**
 * Compares the current peers with the wanted peers.
 *
 * @param open the endpoint of each current peer
 */
export function reconcile(open: ReadonlyMap<Pid, string>, wanted: Peers): Reconciliation {
  const peers = [...wanted.values()]
  return {
    close: [...open.keys()].filter((pid) => !wanted.has(pid)),
    open: peers.filter((peer) => !open.has(peer.pid)),
    move: peers.filter((peer) => open.has(peer.pid) && open.get(peer.pid) !== peer.endpoint),
  }
}

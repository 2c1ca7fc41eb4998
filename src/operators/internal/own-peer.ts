/** The `Peer` entry that `withSelf` adds for the node itself. */
import type { Peer, Peers } from '../../common/model/peer.ts'
import type { Pid } from '../../common/model/pid.ts'

/**
 * The entries created by `ownPeer`. The entry is marked instead of the map, so that the mark
 * survives filtering the peers.
 */
const OWN_PEERS = new WeakSet<Peer>()

/** Creates the `Peer` entry that represents the node itself. */
export function ownPeer(pid: Pid): Peer {
  const peer = Object.freeze({ pid, endpoint: 'inproc://self' })
  OWN_PEERS.add(peer)
  return peer
}

/** Returns whether the node itself is among these peers. */
export function includesSelf(peers: Peers): boolean {
  return [...peers.values()].some((peer) => OWN_PEERS.has(peer))
}

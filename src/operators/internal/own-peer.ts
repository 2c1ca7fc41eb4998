/** The entry by which a node is one of its own peers. */
import type { Peer, Peers } from '../../common/model/peer.ts'
import type { Pid } from '../../common/model/pid.ts'

/** Marks the entry and not the map, so that the mark survives a filter of the peers. */
const OWN_PEERS = new WeakSet<Peer>()

/** Creates the entry of a node in its own peers. */
export function ownPeer(pid: Pid): Peer {
  const peer = Object.freeze({ pid, endpoint: 'inproc://self' })
  OWN_PEERS.add(peer)
  return peer
}

/** Returns whether the node itself is among these peers. */
export function includesSelf(peers: Peers): boolean {
  return [...peers.values()].some((peer) => OWN_PEERS.has(peer))
}

/** Compares what sources emit. */
import type { Peers } from '../common/model/peer.ts'
import { isSamePeer } from '../node/config/check-peers.ts'

/** Returns whether two maps hold the same peers, in any order. */
export function samePeers(one: Peers, other: Peers): boolean {
  if (one.size !== other.size) return false
  for (const [pid, peer] of one) {
    const same = other.get(pid)
    if (same === undefined || !isSamePeer(peer, same)) return false
  }
  return true
}

/**
 * Marks the peer entries, peer maps and envelopes that stand for the node itself.
 *
 * `majority` is not told on which node it runs, but must know whether that node is among its peers:
 * otherwise it counts the node both as a peer and as the implied answer. The marks are keyed by
 * object identity, because one process may run many nodes.
 */
import type { Envelope } from '../model/envelope.ts'
import type { Peer, Peers } from '../model/peer.ts'
import type { Pid } from '../model/pid.ts'

/**
 * The entries that `withSelf` adds for the node itself. The entry is marked instead of the map, so
 * that the mark survives filtering the peers.
 */
export const ownPeers = new WeakSet<Peer>()

/**
 * For each map, the first node that emitted it, or whose `peers` got it with the node's own entry.
 * The map is marked instead of the entry, because the nodes of one process may share entries.
 */
export const mapOwners = new WeakMap<Peers, Pid>()

/** The envelopes that a node has sent to itself. */
export const ownEnvelopes = new WeakSet<object>()

/** Copies an envelope with another message, and keeps its mark. */
export function withMessage<T>(envelope: Envelope, msg: T): Envelope<T> {
  const copy = { ...envelope, msg }
  if (ownEnvelopes.has(envelope)) ownEnvelopes.add(copy)
  return copy
}

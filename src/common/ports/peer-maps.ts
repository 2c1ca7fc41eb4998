/**
 * Marks two kinds of incomplete peer maps, from which `node.peers` must not conclude that a missing
 * peer is gone. The marks are keyed by object identity, so they survive callbacks, `tap` and
 * `merge`.
 */
import { frozenMap } from '../base/frozen-map.ts'
import type { Peers } from '../model/peer.ts'
import type { Pid } from '../model/pid.ts'

/**
 * The incomplete result of a `union` of discovery sources, while one source has not emitted yet.
 */
export interface PartialAnswer {
  /** The peers that the sources which have emitted currently list. */
  readonly listed: Peers
  /** All pids that those sources have ever listed. */
  readonly named: ReadonlySet<Pid>
}

/** The Raft membership behind a map that `replica.peers` has emitted. */
export interface LoggedMembers {
  readonly group: string
  /**
   * The members whose addresses are stored in the Raft log. Undefined until the storage is open.
   */
  readonly members: Peers | undefined
  /** Returns whether the replica is running, and `replica.peers` has a subscriber. */
  isFollowed(): boolean
  /**
   * Lets the replica warn that the node keeps one of `members` out of its peers, because the
   * operator has removed it.
   *
   * @param hasReturned whether the group has since re-added the member with the same public key
   */
  onWithheld(pid: Pid, hasReturned: boolean): void
}

export const partialAnswers = new WeakMap<Peers, PartialAnswer>()
export const loggedMembers = new WeakMap<Peers, LoggedMembers>()

/**
 * Returns the listed peers, plus the node's current peers that the source which has not emitted yet
 * may still list.
 */
export function withUnanswered({ listed, named }: PartialAnswer, current: Peers): Peers {
  // Drop a peer whose endpoint is now listed under another pid, as `steady` does.
  const taken = new Set([...listed.values()].map(({ endpoint }) => endpoint))
  const kept = [...current].filter(([pid, peer]) => !named.has(pid) && !taken.has(peer.endpoint))
  return frozenMap([...listed, ...kept])
}

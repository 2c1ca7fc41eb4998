/**
 * The two kinds of maps that reach `node.peers`, and do not say that the peers which they lack are
 * gone. They are known by identity, so they pass through callbacks, `tap` and `merge`.
 */
import { frozenMap } from '../base/frozen-map.ts'
import type { Peers } from '../model/peer.ts'
import type { Pid } from '../model/pid.ts'

/** What a `union` knows while one of its sources has never answered. */
export interface PartialAnswer {
  /** The peers that the other sources list now. */
  readonly listed: Peers
  /** The pids that they have ever listed. */
  readonly named: ReadonlySet<Pid>
}

/** What a value of `replica.peers` takes from the log. */
export interface LoggedMembers {
  readonly group: string
  /** The members whose addresses the log has. Undefined until the storage is open. */
  readonly members: Peers | undefined
  /** Returns whether the replica is running, and `replica.peers` has a subscriber. */
  isFollowed(): boolean
  /**
   * Tells the replica that the node has removed one of `members`, and keeps it out.
   *
   * @param hasReturned whether the group has added it again, with the key that was removed
   */
  onWithheld(pid: Pid, hasReturned: boolean): void
}

export const partialAnswers = new WeakMap<Peers, PartialAnswer>()
export const loggedMembers = new WeakMap<Peers, LoggedMembers>()

/** Returns the listed peers, and those of the node that the silent source may still list. */
export function withUnanswered({ listed, named }: PartialAnswer, current: Peers): Peers {
  // A peer whose endpoint has passed to another pid is gone, as in `steady`.
  const taken = new Set([...listed.values()].map(({ endpoint }) => endpoint))
  const kept = [...current].filter(([pid, peer]) => !named.has(pid) && !taken.has(peer.endpoint))
  return frozenMap([...listed, ...kept])
}

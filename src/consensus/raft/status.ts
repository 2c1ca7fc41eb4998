/** What an application sees of the algorithm. These types are public. */
import type { Pid } from '../../model/pid.ts'
import type { Term } from './raft-log.ts'

/** What a replica does in its term. */
export type Role = 'follower' | 'pre-candidate' | 'candidate' | 'leader'

/** The role of a replica, for its application. */
export interface ReplicaStatus {
  readonly role: Role
  readonly term: Term
  readonly leader: Pid | undefined
  /** Whether its disk has lost entries that it may have acknowledged. */
  readonly isRecovering: boolean
  /** Whether the group does not count it, because its disk was wiped or replaced. */
  readonly isExcluded: boolean
  /** The members that have to start before the group exists. */
  readonly awaited: readonly Pid[]
  /** The replicas that count, as far as this one knows. */
  readonly voters: readonly Pid[]
  /** Replicas that are being added: they get the log. */
  readonly learners: readonly Pid[]
}

/**
 * Why a message was ignored:
 *
 * - `other-disk`: the sender's disk is not the one that the group knows;
 * - `other-group`: the sender's folder is of another group with the same name;
 * - `other-members`: the sender would found another group;
 * - `conflict`: the sender runs a release that cannot read the group's log;
 * - `snapshot-order`: a part of a snapshot that does not continue what has arrived;
 * - `snapshot-damaged`: a snapshot has arrived whose checksums are wrong.
 */
export type IgnoreReason =
  | 'other-disk'
  | 'other-group'
  | 'other-members'
  | 'conflict'
  | 'snapshot-order'
  | 'snapshot-damaged'

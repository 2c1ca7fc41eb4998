/** The public types that describe a replica's Raft state. */
import type { Pid } from '../../../common/model/pid.ts'
import type { Term } from './raft-log.ts'

/** The role of a replica in the current term. */
export type Role = 'follower' | 'pre-candidate' | 'candidate' | 'leader'

/** A replica's role and its view of the group. */
export interface ReplicaStatus {
  readonly role: Role
  readonly term: Term
  readonly leader: Pid | undefined
  /** Whether the replica's disk has lost entries that the replica may have acknowledged. */
  readonly isRecovering: boolean
  /** Whether the group has excluded this replica because its disk was wiped or replaced. */
  readonly isExcluded: boolean
  /** The members that still have to start before the group can be founded. */
  readonly awaited: readonly Pid[]
  /** The voting members, as far as this replica knows. */
  readonly voters: readonly Pid[]
  /** The replicas that are being added. They receive the log, but do not vote yet. */
  readonly learners: readonly Pid[]
}

/**
 * Why a message was ignored:
 *
 * - `other-disk`: the sender's disk is not the one that the group has on record;
 * - `other-group`: the sender's folder belongs to a different group with the same name;
 * - `other-members`: the sender was configured with different founding members;
 * - `snapshot-order`: a snapshot chunk arrived out of order;
 * - `snapshot-damaged`: a received snapshot does not match its checksums.
 */
export type IgnoreReason =
  'other-disk' | 'other-group' | 'other-members' | 'snapshot-order' | 'snapshot-damaged'

/** The messages between the replicas of a group. */
import type { EntryBlock, Index, LogPosition, Term } from './raft-log.ts'
import type { RecordedIdentity } from './membership.ts'
import type { Peer } from '../../../common/model/peer.ts'
import type { Pid } from '../../../common/model/pid.ts'

/** What a replica sends to another one. */
export type RaftMessage =
  | VoteRequest
  | VoteAnswer
  | AppendRequest
  | AppendAnswer
  | TimeoutNow
  | TransferRequest
  | ChangeRequest
  | ChangeAnswer
  | SnapshotPart
  | SnapshotAnswer
  | ReadRequest
  | ReadAnswer
  | ForwardedProposal
  | Introduction
  | Exclusion
  | Refusal

/** Requests a vote (thesis, section 3.4) or a pre-vote (section 9.6). */
export interface VoteRequest {
  readonly type: 'vote-request'
  /** Whether this is a pre-vote. If so, `term` is the term of the election that would follow. */
  readonly preVote: boolean
  readonly term: Term
  /** The last entry of the candidate. */
  readonly last: LogPosition
  /** Whether the election is part of a leadership transfer: see `transfer.ts`. */
  readonly isTransfer: boolean
}

/** Answers a vote request. */
export interface VoteAnswer {
  readonly type: 'vote-answer'
  readonly preVote: boolean
  /** The term of the request. */
  readonly election: Term
  /** The term of the voter. */
  readonly term: Term
  readonly granted: boolean
}

/** Appends entries to the log of a follower; without entries it is a heartbeat. */
export interface AppendRequest {
  readonly type: 'append-request'
  readonly term: Term
  /**
   * The number of the leader's latest heartbeat round. Answering a round also answers all earlier
   * rounds.
   */
  readonly round: number
  /** The entry before the first block. */
  readonly previous: LogPosition
  readonly commitIndex: Index
  readonly blocks: readonly EntryBlock[]
}

/**
 * Answers an append request with the follower's durable match index, and with a conflict if the
 * logs differ.
 */
export interface AppendAnswer {
  readonly type: 'append-answer'
  readonly term: Term
  /** The latest heartbeat round that the follower has received. */
  readonly round: number
  /** The highest index up to which the follower's log is known to match and be durable. */
  readonly match: Index
  /** Set if the follower has rejected the request because the logs differ. */
  readonly conflict?: Conflict
}

/** Describes a rejected append request, with a hint where the logs may match. */
export interface Conflict {
  /** The index of `previous` in the request. */
  readonly rejected: Index
  /** The follower's last entry that may still match the leader's log. */
  readonly hint: LogPosition
}

/**
 * A chunk of a snapshot, for a follower that is empty or needs compacted entries (InstallSnapshot
 * in the thesis, figure 5.3). The bytes are those of the snapshot file: see `snapshot-bytes.ts`.
 */
export interface SnapshotPart {
  readonly type: 'snapshot-part'
  readonly term: Term
  /** The id of the snapshot. */
  readonly id: number
  /** The last entry that the snapshot includes. */
  readonly last: LogPosition
  /** The total size of the snapshot, and the offset of this chunk. */
  readonly size: number
  readonly offset: number
  readonly bytes: Uint8Array
}

/** Reports how many bytes of a snapshot the follower has written. */
export interface SnapshotAnswer {
  readonly type: 'snapshot-answer'
  readonly term: Term
  readonly id: number
  readonly offset: number
}

/**
 * Asks the receiver to start an election at once, for a leadership transfer (thesis, section 3.10).
 */
export interface TimeoutNow {
  readonly type: 'timeout-now'
  /** The leader's term, so that the receiver can ignore a request from an earlier term. */
  readonly term: Term
}

/** Asks the leader to transfer its leadership. */
export interface TransferRequest {
  readonly type: 'transfer-request'
  /** The new leader. 0 means any replica, unless `isNamed` is set, in which case it means pid 0. */
  readonly to: Pid
  readonly isNamed?: true
}

/** A requested membership change: see `reconfiguration.ts`. */
export interface MembershipChange {
  /** New replicas, with their addresses. */
  readonly add: readonly Peer[]
  readonly remove: readonly Pid[]
  /** Replicas whose disk was lost, each with the recorded identity of the lost disk. */
  readonly replace: readonly LostDisk[]
}

/** The recorded identity of a disk that is to be replaced. */
export interface LostDisk extends RecordedIdentity {
  readonly pid: Pid
}

/** Asks the leader for a membership change. The sender retries until it gets an answer. */
export interface ChangeRequest {
  readonly type: 'change-request'
  readonly id: number
  readonly change: MembershipChange
}

/**
 * The outcome of a membership change:
 * - `done`: the membership is as requested;
 * - `in-progress`: another change is in progress, so this one has not begun;
 * - `no-voters`: no replica with the log would be left;
 * - `not-caught-up`: a new replica does not answer, falls behind, or has another group's folder.
 */
export type ChangeOutcome = 'done' | 'in-progress' | 'no-voters' | 'not-caught-up'

/**
 * Answers a change request. The requester cannot rely on its log for the outcome, because the
 * change may remove it.
 */
export interface ChangeAnswer {
  readonly type: 'change-answer'
  readonly id: number
  readonly outcome: ChangeOutcome
  /** The current voters. */
  readonly voters: readonly Pid[]
  /**
   * With `not-caught-up`: the replicas whose folder belongs to a different group of the same name.
   */
  readonly foreign?: readonly Pid[]
}

/** Asks the leader for an index at which reads are linearizable (thesis, section 6.4). */
export interface ReadRequest {
  readonly type: 'read-request'
  /** The id by which the sender matches the answer. */
  readonly id: number
  /** Whether the leader may answer from its lease, without a round of heartbeats. */
  readonly lease: boolean
  /** The sender's term, taken after its reads began. */
  readonly term: Term
}

/** Answers a read request. */
export interface ReadAnswer {
  readonly type: 'read-answer'
  readonly id: number
  /** The sender may read once it has applied this entry. */
  readonly index: Index
}

/**
 * A proposal that a follower forwards to the leader. It is not answered: the follower either sees
 * the entries in its own log, or resends them.
 */
export interface ForwardedProposal {
  readonly type: 'proposal'
  readonly count: number
  readonly bytes: Uint8Array
}

/**
 * Introduces a replica with an empty log to the others, or answers such an introduction: see
 * `bootstrap.ts`. A replica with entries also sends it just to identify itself to a peer.
 */
export interface Introduction {
  readonly type: 'introduction'
  /** Whether the sender has entries, which means that the group exists. */
  readonly hasLog: boolean
  /** The founding members that the sender is configured with; empty if it has entries. */
  readonly members: readonly Pid[]
  /** The id of the receiver's disk as the sender knows it; 0 if it is unknown, or with `hasLog`. */
  readonly replicaId: number
}

/** Notifies the receiver that the group has excluded its disk. */
export interface Exclusion {
  readonly type: 'exclusion'
  /**
   * The excluded disk and its latest incarnation. They are included because the receiver may have a
   * different disk by now.
   */
  readonly replicaId: number
  readonly incarnation: number
}

/**
 * Answers a message from a different group of the same name, so that the sender learns this group's
 * origin: see `origin.ts`.
 */
export interface Refusal {
  readonly type: 'refusal'
}

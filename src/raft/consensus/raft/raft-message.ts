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

/** Asks for a vote (thesis, section 3.4), or whether there would be one (section 9.6). */
export interface VoteRequest {
  readonly type: 'vote-request'
  /** Whether it only asks; the term is then that of the election that would follow. */
  readonly preVote: boolean
  readonly term: Term
  /** The last entry of the candidate. */
  readonly last: LogPosition
  /** Whether the leader has asked for the election: see `transfer.ts`. */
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
  /** Counts the heartbeats of the leader: an answer to a round is an answer to all before it. */
  readonly round: number
  /** The entry before the first block. */
  readonly previous: LogPosition
  readonly commitIndex: Index
  readonly blocks: readonly EntryBlock[]
}

/** Answers an append request: what is on the disk of the follower, or where its log differs. */
export interface AppendAnswer {
  readonly type: 'append-answer'
  readonly term: Term
  /** The latest round that has arrived. */
  readonly round: number
  /** The log of the follower is that of the leader up to here, and on its disk. */
  readonly match: Index
  /** Where the request did not fit. */
  readonly conflict?: Conflict
}

/** Why an append request did not fit, and where the logs may agree. */
export interface Conflict {
  /** The index of `previous` in the request. */
  readonly rejected: Index
  /** The last entry of the follower that may be the same. */
  readonly hint: LogPosition
}

/**
 * Sends a part of a snapshot, in place of entries that the leader has no more (thesis, figure 5.3).
 * The bytes are those of the file: see `snapshot-bytes.ts`.
 */
export interface SnapshotPart {
  readonly type: 'snapshot-part'
  readonly term: Term
  /** Names the snapshot. */
  readonly id: number
  /** The last entry whose effect it has. */
  readonly last: LogPosition
  /** The size of the snapshot, and where these bytes begin. */
  readonly size: number
  readonly offset: number
  readonly bytes: Uint8Array
}

/** Says how much of a snapshot a follower has written. */
export interface SnapshotAnswer {
  readonly type: 'snapshot-answer'
  readonly term: Term
  readonly id: number
  readonly offset: number
}

/** Asks the receiver to stand for election at once (thesis, section 3.10). */
export interface TimeoutNow {
  readonly type: 'timeout-now'
  /** That of the leader: a later leader has not asked for it. */
  readonly term: Term
}

/** Asks the leader to hand over. */
export interface TransferRequest {
  readonly type: 'transfer-request'
  /** 0: to any replica, unless `isNamed` says that pid 0 is meant. */
  readonly to: Pid
  readonly isNamed?: true
}

/** What shall become of the members: see `reconfiguration.ts`. */
export interface MembershipChange {
  /** New replicas, with their addresses. */
  readonly add: readonly Peer[]
  readonly remove: readonly Pid[]
  /** Replicas whose disk was lost, and what the log knows of that disk. */
  readonly replace: readonly LostDisk[]
}

/** The recorded disk of a replica that gets another one. */
export interface LostDisk extends RecordedIdentity {
  readonly pid: Pid
}

/** Asks the leader for a change. Its sender asks again until it gets an answer. */
export interface ChangeRequest {
  readonly type: 'change-request'
  readonly id: number
  readonly change: MembershipChange
}

/**
 * What becomes of a change:
 *
 * - `done`: the members are as it says;
 * - `in-progress`: another one is, and this one has not begun;
 * - `no-voters`: no replica with the log would be left;
 * - `not-caught-up`: a new replica does not answer, or falls behind.
 */
export type ChangeOutcome = 'done' | 'in-progress' | 'no-voters' | 'not-caught-up'

/** Answers a change request. A replica that was removed learns the outcome only so. */
export interface ChangeAnswer {
  readonly type: 'change-answer'
  readonly id: number
  readonly outcome: ChangeOutcome
  /** The voters that there are. */
  readonly voters: readonly Pid[]
  /** With `not-caught-up`: the replicas whose folder is of another founding. */
  readonly foreign?: readonly Pid[]
}

/** Asks the leader for an index at which reads are linearizable (thesis, section 6.4). */
export interface ReadRequest {
  readonly type: 'read-request'
  /** Names the request to its sender. */
  readonly id: number
  /** Whether the lease of the leader will do. */
  readonly lease: boolean
  /** The sender's term after its reads had begun. Releases up to 0.11.0 omit and ignore it. */
  readonly term?: Term
}

/** Answers a read request. */
export interface ReadAnswer {
  readonly type: 'read-answer'
  readonly id: number
  /** The sender may read once it has applied this entry. */
  readonly index: Index
}

/**
 * Entries for the log of the leader, from a follower. There is no answer: the follower sees them in
 * its own log, or sends them again.
 */
export interface ForwardedProposal {
  readonly type: 'proposal'
  readonly count: number
  readonly bytes: Uint8Array
}

/** Sent by a replica with an empty log, and in answer to one: see `bootstrap.ts`. */
export interface Introduction {
  readonly type: 'introduction'
  /** Whether the sender has entries: the group exists. */
  readonly hasLog: boolean
  /** The members that its application names; none where it has entries. */
  readonly members: readonly Pid[]
  /** The disk that it knows the receiver by; 0 where it has not met it. */
  readonly replicaId: number
}

/** Says that the group does not count the disk of the receiver. */
export interface Exclusion {
  readonly type: 'exclusion'
  /** The disk, and its latest incarnation: the receiver may have another one by now. */
  readonly replicaId: number
  readonly incarnation: number
}

/** Answers a message of another founding, so that its sender learns the origin: see `origin.ts`. */
export interface Refusal {
  readonly type: 'refusal'
}

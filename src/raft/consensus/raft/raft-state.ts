/** The state of a replica, its events and its effects. */
import { type Origin, updateOrigin } from './origin.ts'
import type { EntryBlock, Index, LogPosition, RaftLog, Term } from './raft-log.ts'
import type { Pid } from '../../../common/model/pid.ts'
import type { ChangeOutcome, MembershipChange, RaftMessage } from './raft-message.ts'
import type { Progress, SentEntries } from './progress.ts'
import type { RaftTuning } from './tuning.ts'
import type { ReplicaIdentity } from './identity.ts'
import type { IgnoreReason, ReplicaStatus, Role } from './status.ts'
import type { LogWrite, SavedSnapshot, SavedState } from '../log/saved-state.ts'
import type { StepContext } from '../../../common/model/step.ts'
import { EMPTY_LIST } from '../../../common/base/list.ts'
import { RingQueue } from '../../../common/base/ring-queue.ts'
import { type Membership, membershipOf } from './membership.ts'

/** Whether the disk of a replica accepts writes. */
export type DiskState = 'ready' | 'full' | 'failed'

/**
 * The Raft state of one replica.
 *
 * Invariants between steps:
 *
 *     only what log.durableIndex and durableWrite cover may be acknowledged
 *     commitIndex <= log.last.index, and never decreases
 *     role 'leader' implies leader === pid
 *     followers is empty unless role is 'leader'
 *     unsaved === undefined
 */
export interface Raft {
  readonly pid: Pid
  readonly identity: ReplicaIdentity
  readonly tuning: RaftTuning
  readonly log: RaftLog
  /** The latest snapshot on the disk. It covers every entry that the log has dropped. */
  snapshot: SavedSnapshot | undefined
  /** The snapshot that this replica is receiving from a leader. */
  receiving: ReceivedSnapshot | undefined
  term: Term
  /** The candidate that this replica has voted for in this term. */
  votedFor: Pid | undefined
  role: Role
  /** The leader of this term, once it is known. */
  leader: Pid | undefined
  commitIndex: Index
  /** The latest membership that is committed. */
  membership: Membership
  /**
   * Set if the disk has lost entries: the last position that the replica may have acknowledged.
   * Until its log reaches that position again, the replica does not lead, and does not vote for a
   * candidate with an older log.
   */
  recovering: LogPosition | undefined
  /**
   * Whether an earlier run stopped because a leader would have overwritten committed entries, and
   * no leader has appended to the log since. A snapshot may not replace such a log, because nothing
   * proves that it includes those entries.
   */
  isDisputed: boolean
  disk: DiskState
  /** The highest version of the state machine that each replica supports. */
  readonly versions: Map<Pid, number>
  /** Whether the group has excluded this replica's disk. */
  isExcluded: boolean
  /** The group's origin (see `origin.ts`), and the membership that it was derived from. */
  origin: Origin
  originMembership: Membership | undefined
  /**
   * The replicas whose latest message came from a different group of the same name, with its
   * arrival time.
   */
  readonly foreigners: Map<Pid, number>
  /**
   * The latest append request or snapshot from the leader of a different group of the same name.
   */
  claim: { readonly from: Pid; readonly atMs: number } | undefined
  /** The bootstrap state while the log is empty; undefined afterwards. */
  bootstrap: Bootstrap | undefined

  readonly pace: Pace
  /** When the last request of the leader, or a part of one, arrived. */
  leaderSeenMs: number
  /** When a follower or candidate starts its next election. */
  electionAtMs: number
  /**
   * The leader whose connection has closed, and when. It is cleared once a leader is known to be
   * alive.
   */
  lostLeader: { readonly pid: Pid; readonly atMs: number } | undefined
  /**
   * The replica grants no vote before this time, except in a leadership transfer, because a leader
   * may still rely on its read lease.
   */
  voteAtMs: number
  /** Whether each voter that has answered in the current election granted its vote. */
  readonly votes: Map<Pid, boolean>

  /** The log matches the leader's up to this index, whether durable or not. */
  comparedIndex: Index
  /** The latest heartbeat round received from the leader. */
  leaderRound: number
  /** Whether an `append-answer` must be sent to the leader. */
  answerDue: boolean

  /** On a leader: when the next heartbeat is due, and the number of the last heartbeat round. */
  heartbeatAtMs: number
  round: number
  readonly followers: Map<Pid, Progress>
  /** The entries that the leader has appended and not committed, oldest first. */
  readonly uncommitted: RingQueue<SentEntries>
  uncommittedBytes: number
  /**
   * The start of the leader's read lease: when it sent the latest heartbeat round that a quorum has
   * answered. No other replica can lead while the lease is valid.
   */
  leaseFromMs: number
  /** The send times of the heartbeat rounds that no quorum has answered yet, oldest first. */
  readonly roundsSent: RingQueue<SentRound>
  readonly reads: Reads
  /** The membership change that was requested from this leader. */
  change: RequestedChange | undefined
  /** The leadership transfer in progress. */
  transfer: Transfer | undefined
  held: HeldProposals | undefined
  /** Whether the leader has asked a replica to campaign in this term, which ends its lease. */
  hasHandedOver: boolean

  /** The changes of the current step that must be written to the disk. */
  unsaved: Unsaved | undefined
  /** The numbers of the last write that was issued, and of the last write that is durable. */
  lastWrite: number
  durableWrite: number
  /** The number of the write that saves the current term and vote. */
  termWrite: number
  readonly writesInFlight: RingQueue<WriteInFlight>
  /** Votes and vote requests that are held back until their write is durable, oldest first. */
  readonly promises: RingQueue<Promised>
  /** The status that was last emitted. */
  status: ReplicaStatus
}

/** The problems that can keep a running replica from voting or being elected. */
export const HINDRANCES = ['recovering', 'excluded', 'disk-full', 'disk-stalled'] as const

/**
 * A peer's round-trip time, its sync time, and any problem that keeps it from voting or being
 * elected.
 */
export interface PeerPace {
  readonly roundTripMs: number
  readonly syncMs: number
  readonly hindrance: (typeof HINDRANCES)[number] | undefined
}

/** A replica's measurements of slow disks and links: see `pace.ts`. */
export interface Pace {
  /** The estimated duration of a sync on this disk, and when the last sync ended. */
  syncMs: number
  syncedMs: number
  /** The duration of the last sync alone. */
  latestMs: number
  /** The part of `latestMs` that was spent waiting for a blocked event loop. */
  blockedMs: number
  /**
   * How many consecutive syncs were slow because of the disk, and because of a blocked event loop.
   */
  slowSyncs: number
  blockedSyncs: number
  /**
   * The latest long wait for a blocked event loop. It is recorded only if several syncs in a row
   * had such a wait.
   */
  lastBlocked: { readonly ms: number; readonly atMs: number } | undefined
  /** When the last message from each connected replica arrived. */
  readonly heardMs: Map<Pid, number>
  /** When this replica last started a pre-vote, or stepped down. */
  askedMs: number
  /**
   * The measurements of the peers that are slow or have reported a problem. Other peers are not
   * listed.
   */
  readonly peers: Map<Pid, PeerPace & { readonly atMs: number }>
}

/** The state of a replica whose log is still empty: see `bootstrap.ts`. */
export interface Bootstrap {
  /** The founding members in the order of their pids, including this replica. */
  readonly members: readonly Pid[]
  /** The disks of the members that have introduced themselves. */
  readonly identities: Map<Pid, ReplicaIdentity>
  /** The members that know the disk of this replica. */
  readonly acquainted: Set<Pid>
  /** Whether another member has entries. If so, the group exists, and its leader will send them. */
  isFounded: boolean
  /** When this replica introduces itself again. */
  introduceAtMs: number
}

/** A membership change, and the replica that requested it. */
export interface RequestedChange {
  readonly from: Pid
  readonly id: number
  readonly change: MembershipChange
  readonly askedMs: number
  /**
   * Whether the first entry of the change has been appended. If so, the change is done once the
   * membership is stable again.
   */
  hasBegun: boolean
}

/** A leadership transfer in progress. */
export interface Transfer {
  readonly to: Pid
  /** The index of the last entry when the transfer began. */
  readonly index: Index
  readonly sinceMs: number
  /**
   * When the target last answered before `timeout-now` was sent. Later answers do not extend the
   * wait.
   */
  answeredMs: number
  untilMs: number
  /** Whether `timeout-now` has been sent to the target. */
  isSent: boolean
  /** Whether the target has been silent or behind for so long that proposals are no longer held. */
  isOverdue: boolean
}

/**
 * Proposals that the leader holds during a leadership transfer. If the transfer fails, the leader
 * appends them itself, because their senders see no new leader and so do not retry at once.
 */
export interface HeldProposals {
  readonly proposals: Proposal[]
  bytes: number
  /**
   * After the transfer has timed out, the proposals stay held until this time, or until another
   * proposal arrives.
   */
  untilMs: number
}

/** A snapshot that is being received. */
export interface ReceivedSnapshot {
  readonly id: number
  readonly last: LogPosition
  readonly from: Pid
  readonly size: number
  /** How many bytes have arrived, and how many of them are written. */
  arrived: number
  written: number
}

/** Changes that have not been emitted as a write yet. */
export interface Unsaved {
  readonly isRestart: boolean
  truncateFrom: Index | undefined
  readonly blocks: EntryBlock[]
}

/** A write that is not durable yet. */
export interface WriteInFlight {
  readonly number: number
  /** The last entry that is durable after this write. A later truncation lowers it. */
  lastIndex: Index
  readonly sentMs: number
}

/** A message that is sent once `write` is durable, provided that the term has not changed. */
export interface Promised {
  readonly write: number
  readonly term: Term
  readonly to: Pid
  readonly message: RaftMessage
}

/** A round of heartbeats. */
export interface SentRound {
  readonly round: number
  readonly sentMs: number
}

/** Linearizable reads that wait for an index (thesis, section 6.4). */
export interface Reads {
  /** The reads that wait for the next heartbeat round or `read-request`. */
  waiting: ReadTicket[]
  /** The reads that wait for the current heartbeat round, or that were forwarded to the leader. */
  inFlight: ReadTicket[]
  /**
   * On a leader: the read index of the reads in flight, and the heartbeat round that must confirm
   * it.
   */
  index: Index
  round: number
  /** On a follower: the id of the current `read-request`, and when it was sent. */
  requestId: number
  requestedMs: number
}

/** A pending read: either a local one, or one that another replica has forwarded. */
export type ReadTicket = { readonly lease: boolean } & (
  { readonly ticket: unknown } | { readonly from: Pid; readonly id: number }
)

/**
 * A block of entries (see `encodeEntries`) without a term or index yet. The leader turns it into an
 * `EntryBlock`.
 */
export interface Proposal {
  readonly count: number
  readonly bytes: Uint8Array
}

/**
 * Why proposals were neither appended nor forwarded. A full disk is not listed, because such a
 * leader steps down.
 */
export type ProposalRefusal = 'no-leader' | 'overloaded'

/** The input of `stepRaft`. */
export type RaftEvent =
  | {
      readonly type: 'message'
      readonly from: Pid
      /** The disk of the sender. */
      readonly identity: ReplicaIdentity
      readonly message: RaftMessage
      /** The highest version of the state machine that the sender supports. Default: 1. */
      readonly version?: number | undefined
      /** Identifies the sender's group. Default: the origin of an empty log, which fits any group. */
      readonly origin?: Origin | undefined
      readonly pace?: PeerPace | undefined
    }
  /**
   * A piece of a long message has arrived from a replica, or the replica has acknowledged part of a
   * long backlog. That shows that it is alive while heartbeats wait behind the data.
   */
  | { readonly type: 'heard'; readonly pid: Pid }
  /** `nextTimerMs` was reached. */
  | { readonly type: 'timer' }
  /**
   * Appends entries, or forwards them to the leader. The proposals of one event-loop turn should
   * share one event.
   */
  | { readonly type: 'propose'; readonly proposals: readonly Proposal[] }
  /** All writes up to `number` are durable. */
  | { readonly type: 'written'; readonly number: number; readonly blockedMs?: number }
  /** The result of a `fetch` effect. */
  | { readonly type: 'fetched'; readonly to: Pid; readonly blocks: readonly EntryBlock[] }
  | { readonly type: 'disk'; readonly state: DiskState }
  /**
   * A snapshot that this replica has taken is durable. The earlier snapshots in `keptIds` can still
   * be read.
   */
  | {
      readonly type: 'snapshot-taken'
      readonly snapshot: SavedSnapshot
      readonly keptIds?: readonly number[]
    }
  /** Discards all entries that the latest snapshot includes. */
  | { readonly type: 'compact' }
  /**
   * The result of a `read-snapshot` effect. `bytes` is empty if that snapshot was replaced and not
   * kept.
   */
  | {
      readonly type: 'snapshot-read'
      readonly to: Pid
      readonly id: number
      readonly offset: number
      readonly bytes: Uint8Array
    }
  /** The bytes of a `write-snapshot` effect are written up to `end`, or the disk is full. */
  | {
      readonly type: 'snapshot-written'
      readonly id: number
      readonly end: number
      readonly isWritten: boolean
    }
  /** A snapshot from the leader is durable. `snapshot` is undefined if it was corrupt. */
  | {
      readonly type: 'snapshot-received'
      readonly id: number
      readonly snapshot: SavedSnapshot | undefined
    }
  /**
   * Requests the read index for a linearizable read. With `lease`, the leader may answer from its
   * lease.
   */
  | { readonly type: 'read'; readonly ticket: unknown; readonly lease: boolean }
  /** The link to a replica has gone down. */
  | { readonly type: 'peer-lost'; readonly pid: Pid }
  /** Starts an election now. */
  | { readonly type: 'campaign' }
  /** Transfers the leadership to `to`, or to the best follower if `to` is undefined. */
  | { readonly type: 'transfer'; readonly to: Pid | undefined }
  /** Changes the membership. The caller repeats the event until it gets `change-answered`. */
  | { readonly type: 'change'; readonly id: number; readonly change: MembershipChange }

/** What the driver must do after a step, in order. */
export type RaftEffect =
  | { readonly type: 'send'; readonly to: Pid; readonly message: RaftMessage }
  /** Write this after all earlier writes, and report `written` once it is durable. */
  | { readonly type: 'write'; readonly write: LogWrite }
  /** Read entries that a follower needs and that are no longer in memory, and report `fetched`. */
  | {
      readonly type: 'fetch'
      readonly to: Pid
      readonly from: Index
      readonly bytesMax: number
    }
  /** Read bytes of the snapshot for a follower, and report `snapshot-read`. */
  | {
      readonly type: 'read-snapshot'
      readonly to: Pid
      readonly id: number
      readonly offset: number
      readonly bytes: number
    }
  /**
   * Write a chunk of the leader's snapshot, and report `snapshot-written`. After the last chunk,
   * also report `snapshot-received`, once the snapshot is durable and has replaced the current one.
   */
  | {
      readonly type: 'write-snapshot'
      readonly id: number
      readonly offset: number
      readonly bytes: Uint8Array
      readonly isLast: boolean
    }
  /**
   * Replace the state machine's state with this snapshot. Every entry that it includes is
   * committed.
   */
  | { readonly type: 'restore'; readonly snapshot: SavedSnapshot }
  /** The snapshot includes the entries up to this index, so the storage may discard them. */
  | { readonly type: 'compact'; readonly index: Index }
  /** Every entry up to this index is committed. */
  | { readonly type: 'commit'; readonly index: Index }
  /** The read may run once the entry at `index` is applied. */
  | { readonly type: 'readable'; readonly ticket: unknown; readonly index: Index }
  | {
      readonly type: 'refused'
      readonly proposals: readonly Proposal[]
      readonly reason: ProposalRefusal
    }
  | { readonly type: 'status'; readonly status: ReplicaStatus }
  /** A new membership is committed. */
  | { readonly type: 'membership'; readonly membership: Membership }
  /** The answer to a `change` event. */
  | {
      readonly type: 'change-answered'
      readonly id: number
      readonly outcome: ChangeOutcome
      readonly voters: readonly Pid[]
      readonly foreign?: readonly Pid[]
    }
  /** A message was ignored. */
  | { readonly type: 'ignored'; readonly from: Pid; readonly reason: IgnoreReason }

const NO_MEMBERS = membershipOf(EMPTY_LIST)
/**
 * The range of a process's random first request id. The id is random so that a restarted replica
 * ignores answers to its previous process.
 */
const REQUEST_IDS = 2 ** 48

/**
 * Creates a replica from its saved state. It starts as a follower without a leader.
 * @param members the founding members, which are used only if the log is empty
 */
export function createRaft(
  pid: Pid,
  saved: SavedState,
  tuning: RaftTuning,
  { nowMs, random }: StepContext,
  members: readonly Pid[] = [],
): Raft {
  const { identity, term, votedFor, log, snapshot, recovering, isDisputed = false } = saved
  log.durableIndex = log.last.index
  const commitIndex = Math.max(log.base.index, snapshot?.last.index ?? 0, saved.commitIndex ?? 0)
  const membership = log.membershipIndex <= commitIndex ? log.membership : NO_MEMBERS
  const { electionTimeoutMs, leaseClockDrift } = tuning
  const raft: Raft = {
    pid,
    identity,
    tuning,
    log,
    snapshot,
    receiving: undefined,
    term,
    votedFor,
    role: 'follower',
    leader: undefined,
    commitIndex,
    membership,
    recovering,
    isDisputed,
    disk: 'ready',
    versions: new Map([[pid, tuning.version]]),
    isExcluded: false,
    origin: EMPTY_LIST,
    originMembership: undefined,
    foreigners: new Map(),
    claim: undefined,
    bootstrap: log.membership.voters.length > 0 ? undefined : createBootstrap(pid, members, nowMs),
    pace: {
      syncMs: 0,
      syncedMs: -Infinity,
      latestMs: Infinity,
      blockedMs: 0,
      slowSyncs: 0,
      blockedSyncs: 0,
      lastBlocked: undefined,
      heardMs: new Map(),
      askedMs: -Infinity,
      peers: new Map(),
    },
    leaderSeenMs: -Infinity,
    lostLeader: undefined,
    electionAtMs: nowMs + firstElectionMs(tuning) * (1 + random()),
    // With lease reads, do not vote for one election timeout: the replica may have confirmed a
    // leader's lease before it restarted.
    voteAtMs: leaseClockDrift === undefined ? nowMs : nowMs + electionTimeoutMs,
    votes: new Map(),
    comparedIndex: 0,
    leaderRound: 0,
    answerDue: false,
    heartbeatAtMs: Infinity,
    round: 0,
    followers: new Map(),
    uncommitted: new RingQueue(),
    uncommittedBytes: 0,
    leaseFromMs: -Infinity,
    roundsSent: new RingQueue(),
    reads: {
      waiting: EMPTY_LIST,
      inFlight: EMPTY_LIST,
      index: 0,
      round: 0,
      requestId: Math.floor(random() * REQUEST_IDS),
      requestedMs: 0,
    },
    change: undefined,
    transfer: undefined,
    held: undefined,
    hasHandedOver: false,
    unsaved: undefined,
    lastWrite: 0,
    durableWrite: 0,
    termWrite: 0,
    writesInFlight: new RingQueue(),
    promises: new RingQueue(),
    status: {
      role: 'follower',
      term,
      leader: undefined,
      isRecovering: recovering !== undefined,
      isExcluded: false,
      awaited: EMPTY_LIST,
      voters: membership.voters,
      learners: membership.learners,
    },
  }
  updateOrigin(raft)
  return raft
}

/**
 * Returns the minimum time that a started replica waits for a leader. It is short with pre-vote and
 * without lease reads, because a group that was entirely down has no leader, and a needless
 * pre-vote does no harm.
 */
function firstElectionMs(tuning: RaftTuning): number {
  const { preVote, leaseClockDrift, electionTimeoutMs } = tuning
  return preVote && leaseClockDrift === undefined ? electionTimeoutMs / 5 : electionTimeoutMs
}

function createBootstrap(pid: Pid, members: readonly Pid[], nowMs: number): Bootstrap {
  return {
    members: [...members].sort((a, b) => a - b),
    identities: new Map(),
    acquainted: new Set([pid]),
    isFounded: false,
    introduceAtMs: nowMs,
  }
}

/** A received message, together with what its packet says about the sender. */
export type Received = Extract<RaftEvent, { readonly type: 'message' }>

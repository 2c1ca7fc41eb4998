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

/** Whether the disk of a replica takes writes. */
export type DiskState = 'ready' | 'full' | 'failed'

/**
 * A replica of a group.
 *
 * Between steps:
 *
 *     log.durableIndex and durableWrite name what is on the disk; nothing else may be promised
 *     commitIndex <= log.last.index, and never falls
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
  /** The snapshot that a leader is sending. */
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
   * Where the disk has lost entries: what it may have acknowledged before. Until the log is as new
   * as that, the replica does not lead, and votes for no older log.
   */
  recovering: LogPosition | undefined
  /**
   * Whether an earlier run has stopped to protect committed entries, and no leader has continued
   * the log since. A snapshot may not replace such a log: nothing shows that it has those entries.
   */
  isDisputed: boolean
  disk: DiskState
  /** The highest version of the state machine that each replica supports. */
  readonly versions: Map<Pid, number>
  /** Whether the group has said that it does not count this disk. */
  isExcluded: boolean
  /** The group's origin (see `origin.ts`), and the membership that it was derived from. */
  origin: Origin
  originMembership: Membership | undefined
  /** The replicas whose latest message was of another founding, and when it arrived. */
  readonly foreigners: Map<Pid, number>
  /** The latest attempt of another founding's leader to lead this replica. */
  claim: { readonly from: Pid; readonly atMs: number } | undefined
  /** The state of the founding while there is no group; undefined afterwards. */
  bootstrap: Bootstrap | undefined

  readonly pace: Pace
  /** When the last request of the leader, or a part of one, arrived. */
  leaderSeenMs: number
  /** When a follower or candidate stands for election. */
  electionAtMs: number
  /** The leader whose connection has closed, and when; until a leader is known to be alive. */
  lostLeader: { readonly pid: Pid; readonly atMs: number } | undefined
  /** The replica grants no vote before this time: a leader may rely on a lease it has confirmed. */
  voteAtMs: number
  /** The answers in an election. */
  readonly votes: Map<Pid, boolean>

  /** The log matches the leader's up to this index, whether durable or not. */
  comparedIndex: Index
  /** The latest round of the leader. */
  leaderRound: number
  /** Whether the leader must get a report of what is on the disk. */
  answerDue: boolean

  /** As a leader: when the next heartbeat is due, and the number of the last one. */
  heartbeatAtMs: number
  round: number
  readonly followers: Map<Pid, Progress>
  /** The entries that the leader has appended and not committed, oldest first. */
  readonly uncommitted: RingQueue<SentEntries>
  uncommittedBytes: number
  /** Since when a quorum has answered: no other replica leads before its lease ends. */
  leaseFromMs: number
  /** When the rounds were sent that no quorum has answered, oldest first. */
  readonly roundsSent: RingQueue<SentRound>
  readonly reads: Reads
  /** The change of the members that was asked for. */
  change: RequestedChange | undefined
  /** The handover of the leadership that is in progress. */
  transfer: Transfer | undefined
  held: HeldProposals | undefined
  /** Whether the leader has asked a replica to campaign in this term, which ends its lease. */
  hasHandedOver: boolean

  /** The changes of the present step that must be written to the disk. */
  unsaved: Unsaved | undefined
  /** The number of the last write, and that of the last one on the disk. */
  lastWrite: number
  durableWrite: number
  /** The write that has the present term. */
  termWrite: number
  readonly writesInFlight: RingQueue<WriteInFlight>
  /** Messages that promise what is not on the disk yet, oldest first. */
  readonly promises: RingQueue<Promised>
  /** The status that was last emitted. */
  status: ReplicaStatus
}

/** Why a replica that runs gives no vote, or cannot be elected. */
export const HINDRANCES = ['recovering', 'excluded', 'disk-full', 'disk-stalled'] as const

/** What a packet, and the link that has carried it, say about its sender. */
export interface PeerPace {
  readonly roundTripMs: number
  readonly syncMs: number
  readonly hindrance: (typeof HINDRANCES)[number] | undefined
}

/** The measurements of one replica: see `pace.ts`. */
export interface Pace {
  /** How long the latest syncs of its disk have taken, and when the last one ended. */
  syncMs: number
  syncedMs: number
  /** How long the last sync alone has taken. */
  latestMs: number
  /** How much of that its result has waited for a blocked event loop. */
  blockedMs: number
  /** How many syncs in a row the disk, and the event loop, have delayed noticeably. */
  slowSyncs: number
  blockedSyncs: number
  /** The latest sync that has ended a series of such waits. */
  lastBlocked: { readonly ms: number; readonly atMs: number } | undefined
  /** When each connected replica was last heard. */
  readonly heardMs: Map<Pid, number>
  /** When this replica has last asked for votes, or stopped leading. */
  askedMs: number
  /** Only the replicas that are slow or hindered. */
  readonly peers: Map<Pid, PeerPace & { readonly atMs: number }>
}

/** A group that does not exist yet: see `bootstrap.ts`. */
export interface Bootstrap {
  /** The replicas that found the group, by pid, this one included. */
  readonly members: readonly Pid[]
  /** The disks of the members that have introduced themselves. */
  readonly identities: Map<Pid, ReplicaIdentity>
  /** The members that know the disk of this replica. */
  readonly acquainted: Set<Pid>
  /** Whether a member has entries: the group exists, and its leader will send them. */
  isFounded: boolean
  /** When this replica introduces itself again. */
  introduceAtMs: number
}

/** A change of the members, and the replica that has asked for it. */
export interface RequestedChange {
  readonly from: Pid
  readonly id: number
  readonly change: MembershipChange
  readonly askedMs: number
  /** Whether an entry has begun the change, which is then done once none is in progress. */
  hasBegun: boolean
}

/** A leadership that is being handed over. */
export interface Transfer {
  readonly to: Pid
  /** The last entry when the handover began. */
  readonly index: Index
  readonly sinceMs: number
  /** The target's last answer before it was asked to stand. Later answers extend no wait. */
  answeredMs: number
  untilMs: number
  /** Whether the replica was asked to stand for election. */
  isSent: boolean
  /** Whether the replica has not answered, or not caught up, for so long that proposals pass. */
  isOverdue: boolean
}

/** What was proposed during a handover. If that fails, no new leader prompts the senders. */
export interface HeldProposals {
  readonly proposals: Proposal[]
  bytes: number
  /** Until then they outlast the handover, unless a further proposal comes. */
  untilMs: number
}

/** A snapshot of which some bytes have arrived. */
export interface ReceivedSnapshot {
  readonly id: number
  readonly last: LogPosition
  readonly from: Pid
  readonly size: number
  /** How many bytes have arrived, and how many of them are written. */
  arrived: number
  written: number
}

/** Changes that are not in a write yet. */
export interface Unsaved {
  readonly isRestart: boolean
  truncateFrom: Index | undefined
  readonly blocks: EntryBlock[]
}

/** A write that is not on the disk yet. */
export interface WriteInFlight {
  readonly number: number
  /** The last entry that the disk has afterwards, unless a later write truncates it. */
  lastIndex: Index
  readonly sentMs: number
}

/** A message that may leave once a write is on the disk, if the term is still the same. */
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
  /** The reads that the next round will serve. */
  waiting: ReadTicket[]
  /** The reads that the present round serves, or that were forwarded to the leader. */
  inFlight: ReadTicket[]
  /** As a leader: the commit index when the round began, and the round. */
  index: Index
  round: number
  /** As a follower: names the request to the leader, and when it was sent. */
  requestId: number
  requestedMs: number
}

/** A read of this replica, or one that another replica has forwarded. */
export type ReadTicket = { readonly lease: boolean } & (
  { readonly ticket: unknown } | { readonly from: Pid; readonly id: number }
)

/** Entries that are to be appended: see `encodeEntries`. */
export interface Proposal {
  readonly count: number
  readonly bytes: Uint8Array
}

/** Why proposals were neither appended nor forwarded. A leader whose disk is full steps down. */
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
      readonly origin?: Origin | undefined
      readonly pace?: PeerPace | undefined
    }
  /** A part of a long message has crossed the link with a replica, whose heartbeats wait behind it. */
  | { readonly type: 'heard'; readonly pid: Pid }
  /** `nextTimerMs` was reached. */
  | { readonly type: 'timer' }
  /** Appends entries, or forwards them to the leader. Those of one turn should be one event. */
  | { readonly type: 'propose'; readonly proposals: readonly Proposal[] }
  /** Everything up to this write is on the disk. */
  | { readonly type: 'written'; readonly number: number; readonly blockedMs?: number }
  /** The blocks of a `fetch` effect. */
  | { readonly type: 'fetched'; readonly to: Pid; readonly blocks: readonly EntryBlock[] }
  | { readonly type: 'disk'; readonly state: DiskState }
  /** A snapshot of this replica is durable. The earlier ones of `keptIds` can still be read. */
  | {
      readonly type: 'snapshot-taken'
      readonly snapshot: SavedSnapshot
      readonly keptIds?: readonly number[]
    }
  /** Forgets all entries that the latest snapshot contains. */
  | { readonly type: 'compact' }
  /** The bytes of a `read-snapshot` effect: none where there is a later snapshot by now. */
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
  /** The snapshot of a leader is durable; undefined where its bytes are damaged. */
  | {
      readonly type: 'snapshot-received'
      readonly id: number
      readonly snapshot: SavedSnapshot | undefined
    }
  /** Asks for an index at which a read is linearizable; `lease` allows the lease of the leader. */
  | { readonly type: 'read'; readonly ticket: unknown; readonly lease: boolean }
  /** The address of a replica refuses connections, or another incarnation answers there. */
  | { readonly type: 'peer-lost'; readonly pid: Pid }
  /** Stands for election now. */
  | { readonly type: 'campaign' }
  /** Hands the leadership over, to any replica where `to` is undefined. */
  | { readonly type: 'transfer'; readonly to: Pid | undefined }
  /** Changes the members. The caller repeats it until it gets the answer. */
  | { readonly type: 'change'; readonly id: number; readonly change: MembershipChange }

/** What the driver must do after a step, in order. */
export type RaftEffect =
  | { readonly type: 'send'; readonly to: Pid; readonly message: RaftMessage }
  /** Writes this behind all former writes, and reports `written` once it is durable. */
  | { readonly type: 'write'; readonly write: LogWrite }
  /** Reads entries for a follower that are no longer in memory, and reports `fetched`. */
  | {
      readonly type: 'fetch'
      readonly to: Pid
      readonly from: Index
      readonly bytesMax: number
    }
  /** Reads bytes of the snapshot for a follower, and reports `snapshot-read`. */
  | {
      readonly type: 'read-snapshot'
      readonly to: Pid
      readonly id: number
      readonly offset: number
      readonly bytes: number
    }
  /**
   * Writes bytes of the snapshot of a leader, and reports `snapshot-written`; after the last ones
   * `snapshot-received` as well, once the snapshot is durable and has replaced the present one.
   */
  | {
      readonly type: 'write-snapshot'
      readonly id: number
      readonly offset: number
      readonly bytes: Uint8Array
      readonly isLast: boolean
    }
  /** The state is that of the snapshot from now on. Every entry that it contains is committed. */
  | { readonly type: 'restore'; readonly snapshot: SavedSnapshot }
  /** The snapshot has the effect of the entries up to this index: the disk need not keep them. */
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
  /** Another membership is committed. */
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
/** A replica that restarts must ignore the answers to requests of its former process. */
const REQUEST_IDS = 2 ** 48

/**
 * Creates a replica from what is on its disk. It is a follower, and knows of no leader.
 *
 * @param members the replicas that found the group where the log is empty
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
    // The replica may have confirmed a lease before it restarted.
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
 * Returns how long a started replica waits at least for a leader. Where all were down, none is
 * there, and asking for votes in vain does no harm.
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

/** A message, and what its packet says of the sender. */
export type Received = Extract<RaftEvent, { readonly type: 'message' }>

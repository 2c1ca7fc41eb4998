/**
 * The status of a node. It is sent to dashboards, so later releases may only add optional fields.
 */
import type { CallStats, CertificateStats, DeadLetterCount } from '../common/model/stats.ts'
import type { DeadReason, Outcome } from '../common/model/dead-letter.ts'
import type { LinkState, Peer } from '../common/model/peer.ts'
import type { Pid } from '../common/model/pid.ts'
import type { LookUpFailure, MissingMember } from '../common/ports/instance-view.ts'
import type { JobReport } from '../common/ports/facilities/job-subscribers.ts'
import type { TallyReport } from '../common/ports/facilities/tallies.ts'
import type { LockReport, ReplicaReport, ReplicaWarning } from '../raft/replication/admin/report.ts'

/** How often a node reports its status. */
export const STATUS_MS = 1_000

/**
 * Envelopes count as a backlog once they have stayed undelivered for this number of status reports.
 */
export const BACKLOG_REPORTS = 3

/** The state of one link. A compact tuple, because there is one per pair of nodes. */
export type LinkStatus = readonly [
  pid: Pid,
  state: LinkState,
  inFlight: number,
  roundTripMs: number | null,
  reason: string | null,
]

/** The envelopes that wait for a slow peer. The channel is null for the node's own inbox. */
export type Backlog = readonly [pid: Pid, channel: string | null, count: number]

/** A peer whose connection for streams and topics has failed while the main link is up. */
export interface DeadPath {
  readonly pid: Pid
  /** Whether the connection is open but carries no data. If false, it cannot be opened. */
  readonly isStalled: boolean
  readonly reason: string | undefined
  readonly ageMs: number
}

/** The process of a node. */
export interface ProcessStatus {
  readonly name: string | undefined
  readonly host: string
  readonly release: string
  readonly uptimeMs: number
  readonly rssBytes: number
  /** The longest event loop delay since the previous status. */
  readonly delayMs: number
}

/** The calls of one service since the previous status. `lastError` needs the `payloads` option. */
export interface CallReport extends Pick<
  CallStats,
  'side' | 'kind' | 'name' | 'running' | 'waiting' | 'durationMs'
> {
  readonly durations: readonly (readonly [upperMs: number, count: number])[]
  /**
   * The failed calls by error code, without expected codes such as those passed to `expectErrors`.
   */
  readonly errors: readonly (readonly [code: string, count: number])[]
  readonly lastError?: string | undefined
  /**
   * How long calls have been running without any result. `waitingMs` is how long the queue of calls
   * has been non-empty.
   */
  readonly stuckMs?: number
  readonly waitingMs?: number
  /**
   * Whether every concurrency slot of the provider is taken by an abandoned handler: one that keeps
   * running after its caller has left.
   */
  readonly isHung?: boolean | undefined
}

/** A sampled dead letter. `detail` and `content` need the `payloads` option. */
export interface DeadSample {
  readonly to: Pid | undefined
  readonly reason: DeadReason
  readonly outcome: Outcome
  readonly channel: string | undefined
  readonly detail?: string | undefined
  readonly content?: string
}

/** A truncated list of a store's locks. */
export interface LockList {
  readonly first: readonly LockReport[]
  readonly hasMore: boolean
  /** The few locks that have kept others waiting for the longest time. */
  readonly blocking?: readonly LockReport[]
}

/**
 * A replica's status. If it has failed, `problem` needs the `payloads` option. Only a leader has
 * `locks`.
 */
export interface ReplicaSummary extends Omit<ReplicaReport, 'warnings'> {
  /** The number of entries that the replica knows of and has not applied. */
  readonly lag: number
  /**
   * The commit index in the previous status. It is older than every member's latest status, so
   * comparing with it shows no false lag.
   */
  readonly earlierCommitIndex: number
  readonly locks: LockList | undefined
  readonly warnings?: readonly {
    readonly type: ReplicaWarning['type']
    readonly problem?: string
    readonly ageMs?: number
  }[]
}

/**
 * A snapshot of one node. Counters are totals since its start. `sent`, `received` and `inFlight`
 * cover all channels, but exclude dashboard traffic.
 */
export interface NodeStatus {
  /** The time of the status, on the node's monotonic clock. */
  readonly atMs: number
  readonly allowsPayloads: boolean
  readonly isRecording: boolean
  readonly sent: number
  readonly received: number
  readonly inFlight: number
  readonly links: readonly LinkStatus[]
  /** The peers, without occasional clients. Sent only in the first status, and after a change. */
  readonly peers?: readonly Peer[] | undefined
  readonly deadCounts: readonly DeadLetterCount[]
  /** Samples of the dead letters since the previous status. */
  readonly deadLetters: readonly DeadSample[]
  readonly replicas: readonly ReplicaSummary[]
  /**
   * The number of running handlers per service, named like `stream ticks`, `request price` or, in
   * NestJS, `event orders/created`.
   */
  readonly services: readonly (readonly [name: string, running: number])[]
  /** The time since the previous status. */
  readonly periodMs?: number
  readonly process?: ProcessStatus
  readonly calls?: readonly CallReport[]
  readonly backlogs?: readonly Backlog[]
  /**
   * The number of dead letters, without expired or cancelled envelopes, and without Raft and store
   * traffic.
   */
  readonly lost?: number
  /** The number of expired envelopes, without Raft and store traffic. */
  readonly expired?: number
  /** The total duration of the event loop stalls that the node has detected. */
  readonly lagMs?: number
  readonly tallies?: readonly TallyReport[]
  readonly jobs?: readonly JobReport[] | undefined
  readonly missing?: readonly MissingMember[] | undefined
  readonly lookUp?: LookUpFailure | undefined
  /** Why the node ignores some discovered peers, or its whole config file. */
  readonly unusable?:
    | { readonly reason: string; readonly needsRestart: boolean; readonly isFile?: boolean }
    | undefined
  readonly deadPaths?: readonly DeadPath[]
  /** The peers on NATS whose release cannot share services, topics and presence with the node. */
  readonly olderPeers?: readonly Pid[] | undefined
  /** The number of topic messages for this node that publishers have dropped. */
  readonly missed?: number
  /** The duplicate pids detected since the previous status, with their endpoints if known. */
  readonly claims?: readonly (readonly [pid: Pid, endpoints: readonly string[]])[]
  readonly certificate?:
    (Omit<CertificateStats, 'reloadError'> & { readonly hasReloadFailed: boolean }) | undefined
}

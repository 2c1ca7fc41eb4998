/** The status of a node. It travels to dashboards, so later releases may only add optional fields. */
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

/** A queue is a backlog if its envelopes have waited for this many statuses. */
export const BACKLOG_REPORTS = 3

/** A tuple, because a cluster has one for each pair of nodes. */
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
  /** Whether the connection stands and carries nothing. Otherwise it cannot be opened. */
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
  /** The longest delay of its event loop since the previous status. */
  readonly delayMs: number
}

/** The calls of one name since the previous status. `lastError` is a payload. */
export interface CallReport extends Pick<
  CallStats,
  'side' | 'kind' | 'name' | 'running' | 'waiting' | 'durationMs'
> {
  readonly durations: readonly (readonly [upperMs: number, count: number])[]
  /** The failed calls by code, without the codes of `expectErrors`. */
  readonly errors: readonly (readonly [code: string, count: number])[]
  readonly lastError?: string | undefined
  /** How long calls have been running without a result, and how long some have been waiting. */
  readonly stuckMs?: number
  readonly waitingMs?: number
  /** Whether handlers whose callers have left hold all slots of the provider. */
  readonly isHung?: boolean | undefined
}

/** A sampled dead letter. `detail` and `content` are payloads. */
export interface DeadSample {
  readonly to: Pid | undefined
  readonly reason: DeadReason
  readonly outcome: Outcome
  readonly channel: string | undefined
  readonly detail?: string | undefined
  readonly content?: string
}

/** The first locks of a store. */
export interface LockList {
  readonly first: readonly LockReport[]
  readonly hasMore: boolean
  /** The few locks that have kept others waiting for the longest time. */
  readonly blocking?: readonly LockReport[]
}

/** The fields of a replica that every release reports. */
type Always = 'group' | 'role' | 'state' | 'term' | 'voters' | 'appliedIndex' | 'problem'

/** A replica. The `problem` of one that has failed is a payload. Only a leader has `locks`. */
export interface ReplicaSummary
  extends Pick<ReplicaReport, Always>, Partial<Omit<ReplicaReport, Always | 'warnings'>> {
  /** The number of entries that the replica knows of and has not applied. */
  readonly lag: number
  /** The commit index in the previous status, which predates every member's latest status. */
  readonly earlierCommitIndex: number
  readonly locks: LockList | undefined
  readonly warnings?: readonly {
    readonly type: ReplicaWarning['type']
    readonly problem?: string
    readonly ageMs?: number
  }[]
}

/** One node at one moment. Counters cover all channels since its start, without dashboards. */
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
  /** Names are `stream ticks`, `request price` or, in NestJS, `event orders/created`. */
  readonly services: readonly (readonly [name: string, running: number])[]
  /** The time since the previous status. */
  readonly periodMs?: number
  readonly process?: ProcessStatus
  readonly calls?: readonly CallReport[]
  readonly backlogs?: readonly Backlog[]
  /** Dead letters that are a loss: neither expired nor cancelled, nor messages of a group. */
  readonly lost?: number
  /** Dead letters of the application that have expired. */
  readonly expired?: number
  /** How long the process has stalled. */
  readonly lagMs?: number
  readonly tallies?: readonly TallyReport[]
  readonly jobs?: readonly JobReport[] | undefined
  readonly missing?: readonly MissingMember[] | undefined
  readonly lookUp?: LookUpFailure | undefined
  /** Why the node cannot use all entries of a source of its peers, or a whole config file. */
  readonly unusable?:
    | { readonly reason: string; readonly needsRestart: boolean; readonly isFile?: boolean }
    | undefined
  readonly deadPaths?: readonly DeadPath[]
  /** Messages of topics that publishers have dropped for this node. */
  readonly missed?: number
  /** The pids that a second process has claimed since the previous status, and where if known. */
  readonly claims?: readonly (readonly [pid: Pid, endpoints: readonly string[]])[]
  readonly certificate?:
    (Omit<CertificateStats, 'reloadError'> & { readonly hasReloadFailed: boolean }) | undefined
}

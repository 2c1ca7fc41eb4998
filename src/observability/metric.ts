/** The types of a metric, and of the snapshot that metrics are read from. */
import type { Link } from '../common/model/peer.ts'
import type { ReplicaReport } from '../raft/replication/admin/report.ts'
import type { CallStats, Stats } from '../common/model/stats.ts'
import type { JobReport } from '../common/ports/facilities/job-subscribers.ts'
import type { TallyReport } from '../common/ports/facilities/tallies.ts'

/** One value of a metric, and the labels that distinguish it. */
export interface Sample {
  readonly labels?: Readonly<Record<string, string>>
  /** Which series of a histogram this sample belongs to. */
  readonly suffix?: '_bucket' | '_sum' | '_count' | undefined
  readonly value: number
}

/** A node's counters and link states at one moment. */
export interface Snapshot {
  readonly stats: Stats
  /** The links, except those to occasional clients. */
  readonly links: readonly Link[]
  readonly replicas: readonly ReplicaReport[]
  readonly tallies: readonly TallyReport[]
  readonly jobs: readonly JobReport[]
  /**
   * The number of listed members that are lost or persistently unreachable. Undefined without
   * `joinCluster`, or after closing.
   */
  readonly missing: number | undefined
  /** Whether DNS lookups keep failing. Undefined without `joinCluster`, or after closing. */
  readonly isLookUpFailing: boolean | undefined
  readonly hasUnusablePeers: boolean
  readonly deadPaths: number
  /**
   * For each provider with limited concurrency, whether abandoned handlers hold all its slots: see
   * `hungProviders`.
   */
  readonly hung: ReadonlyMap<Pick<CallStats, 'kind' | 'name'>, boolean>
  readonly storeCalls: readonly CallStats[]
  /** The error codes passed to `expectErrors`. */
  readonly expected: ReadonlySet<string>
}

/** A metric definition, with its OpenTelemetry name. */
export interface Metric {
  readonly name: string
  /** A counter only grows while the process lives. */
  readonly type: 'counter' | 'gauge' | 'histogram'
  readonly unit?: 's'
  readonly help: string
  readonly read: (snapshot: Snapshot) => readonly Sample[]
}

/** The types of a metric, and of the snapshot that metrics are read from. */
import type { Link } from '../common/model/peer.ts'
import type { ReplicaReport } from '../raft/replication/admin/report.ts'
import type { CallStats, Stats } from '../common/model/stats.ts'
import type { JobReport } from '../common/ports/facilities/job-subscribers.ts'
import type { TallyReport } from '../common/ports/facilities/tallies.ts'

/** One value of a metric, and the labels that distinguish it. */
export interface Sample {
  readonly labels?: Readonly<Record<string, string>>
  /** The part of a histogram. */
  readonly suffix?: '_bucket' | '_sum' | '_count'
  readonly value: number
}

/** The counters and link states of one moment. */
export interface Snapshot {
  readonly stats: Stats
  /** The links, except those to occasional clients. */
  readonly links: readonly Link[]
  readonly replicas: readonly ReplicaReport[]
  readonly tallies: readonly TallyReport[]
  readonly jobs: readonly JobReport[]
  /** How many members an instance misses; undefined for any other node. */
  readonly missing: number | undefined
  /** Whether the look-ups of an instance keep failing; undefined for any other node. */
  readonly isLookUpFailing: boolean | undefined
  readonly hasUnusablePeers: boolean
  readonly deadPaths: number
  /** See `hungProviders`. */
  readonly hung: ReadonlyMap<Pick<CallStats, 'kind' | 'name'>, boolean>
  readonly storeCalls: readonly CallStats[]
  /** See `expectErrors`. */
  readonly expected: ReadonlySet<string>
}

/** A metric, by the name that OpenTelemetry gives it. */
export interface Metric {
  readonly name: string
  /** A counter only grows while the process lives. */
  readonly type: 'counter' | 'gauge' | 'histogram'
  readonly unit?: 's'
  readonly help: string
  readonly read: (snapshot: Snapshot) => readonly Sample[]
}

/** The metrics of a node's replicas, with the label `group`. */
import {
  REPLICA_STATES,
  REPLICA_WARNINGS,
  type ReplicaReport,
  type StoreReport,
} from '../raft/replication/admin/report.ts'
import type { Metric } from './metric.ts'

const ROLES = ['leader', 'follower', 'pre-candidate', 'candidate']

/** These metrics have no samples on a node without replicas. */
export const REPLICA_METRICS: readonly Metric[] = [
  oneOf('state', REPLICA_STATES),
  {
    name: 'rx_cluster.replica.warning',
    type: 'gauge',
    help: '1 for each active warning, 0 for the others',
    read: ({ replicas }) =>
      replicas.flatMap(({ group, warnings }) =>
        REPLICA_WARNINGS.map((warning) => {
          return {
            labels: { group, warning },
            value: +warnings.some(({ type }) => type === warning),
          }
        }),
      ),
  },
  oneOf('role', ROLES),
  gauge(
    'replica.has_leader',
    'Whether the replica knows of a leader',
    (one) => +(one.leader !== undefined),
  ),
  counter(
    'replica.leader_changes',
    'Terms in which the replica has seen a leader',
    (one) => one.leaderChanges,
  ),
  gauge('replica.term', 'The current term', (one) => one.term),
  gauge('replica.voters', 'Voting members of the group', (one) => one.voters.length),
  gauge('replica.version', 'The active state machine version', (one) => one.version),
  gauge('replica.commit_index', 'Index of the last committed entry', (one) => one.commitIndex),
  gauge('replica.commit_lag', 'Known entries not yet committed', (one) => one.commitLag),
  gauge('replica.apply_lag', 'Committed entries not yet applied', (one) =>
    Math.max(0, one.commitIndex - one.appliedIndex),
  ),
  counter('replica.syncs', 'Log syncs to disk', (one) => one.syncs),
  {
    ...counter(
      'replica.sync_time',
      'Time that writes spent waiting for log syncs',
      (one) => one.syncMs / 1_000,
    ),
    unit: 's',
  },
  {
    ...counter(
      'replica.disk_time',
      'Time that the disk itself took for log syncs',
      (one) => one.diskMs / 1_000,
    ),
    unit: 's',
  },
  {
    ...gauge(
      'replica.sync_pending',
      'Age of the oldest unsynced write',
      (one) => one.pendingSyncMs / 1_000,
    ),
    unit: 's',
  },
  gauge('replica.disk_free_bytes', "Free space on the replica's disk", (one) => one.freeBytes),
  ofStore('revision', 'The latest revision', 'revision'),
  ofStore('size_bytes', 'Size of all keys and values', 'bytes'),
  ofStore('limit_bytes', 'The size at which writes are refused', 'maxBytes'),
  ofStore('heap_ratio', 'Estimated share of the heap limit that the entries take', 'heapShare'),
  ofStore('leases', 'Leases, including lock leases', 'leases'),
  {
    ...gauge(
      'store.lock_blocked',
      'The longest time that a current lock holder has kept others waiting',
      ({ store }) => store && store.lockBlockedMs / 1_000,
    ),
    unit: 's',
  },
  ofStore('watchers', 'Watches opened by this node', 'watchers'),
  ofStore('watching_clients', 'Other nodes that watch through this replica', 'watchingClients'),
]

type Read = (report: ReplicaReport) => number | undefined

function gauge(name: string, help: string, read: Read): Metric {
  return {
    name: `rx_cluster.${name}`,
    type: 'gauge',
    help,
    read: ({ replicas }) =>
      replicas.flatMap((report) => {
        const value = read(report)
        return value === undefined ? [] : [{ labels: { group: report.group }, value }]
      }),
  }
}

function counter(name: string, help: string, read: Read): Metric {
  return { ...gauge(name, help, read), type: 'counter' }
}

function ofStore(name: string, help: string, key: keyof StoreReport): Metric {
  return gauge(`store.${name}`, help, ({ store }) => store?.[key])
}

function oneOf(key: 'state' | 'role', values: readonly string[]): Metric {
  return {
    name: `rx_cluster.replica.${key}`,
    type: 'gauge',
    help: `1 for the replica's ${key}, 0 for the others`,
    read: ({ replicas }) =>
      replicas.flatMap(({ group, [key]: own }) =>
        values.map((one) => ({ labels: { group, [key]: one }, value: +(one === own) })),
      ),
  }
}

/**
 * The metrics read from the node's named counters, such as those of failures, drops and restarts.
 * Most have no samples until the first occurrence.
 */
import type { TallyType } from '../common/ports/facilities/tallies.ts'
import type { Metric, Snapshot } from './metric.ts'

/** Each metric has one label, or two for rejected values. */
export const TALLY_METRICS: readonly Metric[] = [
  counter('events', 'Events of the node by type', 'event', 'type'),
  counter('peer_restarts', 'Restarts of peers', 'peer-restarted', 'peer'),
  counter(
    'links_lost',
    'Links that failed, unless the peer closed in good order',
    'link-lost',
    'peer',
  ),
  counter('topic.published', 'Messages published, by topic', 'published', 'topic'),
  counter('topic.delivered', 'Messages emitted to listeners, by topic', 'heard', 'topic'),
  counter('retained.evictions', 'Messages that retainBytes had no room for', 'evicted', 'topic'),
  gauge('retained.bytes', 'Memory that counts towards retainBytes', 'retained-bytes'),
  gauge('retained.subjects', 'Retained subjects, including cleared ones', 'retained-subjects'),
  {
    name: 'rx_cluster.values_rejected',
    type: 'counter',
    help: 'Messages and values that did not match their schema',
    read: (snapshot) =>
      talliesOf(snapshot, 'rejected').map(({ name: full, total }) => {
        const [, kind = full, name = full] = /^(\w+) (.*)$/s.exec(full) ?? []
        return { labels: { kind, name }, value: total }
      }),
  },
  // Use the label `name`, because Prometheus reserves `job`.
  counter('jobs.started', 'Jobs that this node has started', 'job-started', 'name'),
  counter('jobs.failed', 'Jobs that have ended with an error', 'job-failed', 'name'),
  {
    name: 'rx_cluster.jobs.running',
    type: 'gauge',
    help: 'Jobs that are running on this node',
    read: (snapshot) => {
      const ended = new Map(talliesOf(snapshot, 'job-ended').map((one) => [one.name, one.total]))
      return talliesOf(snapshot, 'job-started').map(({ name, total }) => {
        return { labels: { name }, value: total - (ended.get(name) ?? 0) }
      })
    },
  },
  counter('replica.elections', 'Terms in which the replica has stood for election', 'election'),
  counter('replica.messages_ignored', 'Messages that the replica has ignored', 'message-ignored'),
  counter('replica.snapshots_failed', 'Snapshots that could not be saved', 'snapshot-failed'),
  counter('replica.state_mismatches', 'Comparisons of states that failed', 'state-mismatch'),
  counter('replica.state_repairs', 'Times that the state was replaced', 'state-repaired'),
  counter('store.locks_lost', 'Locks that this node has held and lost', 'lock-lost'),
  counter('store.leases_lost', "Leases and places in a lock's queue that were lost", 'lease-lost'),
  counter('store.retries', 'Requests that a member did not serve in time', 'member-missed'),
]

function counter(metric: string, help: string, type: TallyType, label = 'group'): Metric {
  return {
    name: `rx_cluster.${metric}`,
    type: 'counter',
    help,
    read: (snapshot) =>
      talliesOf(snapshot, type).map(({ name, total }) => ({
        labels: { [label]: name },
        value: total,
      })),
  }
}

function gauge(metric: string, help: string, type: TallyType): Metric {
  return { ...counter(metric, help, type, 'topic'), type: 'gauge' }
}

function talliesOf({ tallies }: Snapshot, type: TallyType): Snapshot['tallies'] {
  return tallies.filter((one) => one.type === type)
}

/** The metrics of a node, defined once for both Prometheus and OpenTelemetry. */
import type { ClusterNode } from '../node/cluster-node.ts'
import type { LinkState } from '../common/model/peer.ts'
import { servicesOf } from '../common/ports/node-services.ts'
import { storeMetersOf } from '../raft/replication/admin/store-meters.ts'
import { hungProviders } from '../status/call-reports.ts'
import { deadPaths } from '../status/dead-paths.ts'
import { unusablePeersOf } from '../status/unusable-peers.ts'
import { findFlow } from '../services/flow/flow.ts'
import { TALLY_METRICS } from './tally-metrics.ts'
import { CALL_METRICS, STORE_CALL_METRICS } from './call-metrics.ts'
import { deadLetterSamples } from './dead-letter-samples.ts'
import { isSuperseded } from '../common/model/superseded.ts'
import type { FlowStats, PeerStats, Stats } from '../common/model/stats.ts'
import type { Metric, Sample, Snapshot } from './metric.ts'
import { REPLICA_METRICS } from './replica-metrics.ts'
import { replicaReports } from '../raft/replication/admin/node-replicas.ts'

/** The part of a node that its metrics are read from. */
export type MeasuredNode = Pick<ClusterNode, 'cluster' | 'pid' | 'links' | 'stats'>

/** Matches the metrics that are also reported per channel. */
const BY_CHANNEL = /^rx_cluster\.(envelopes|dead_letters|pauses|peer)\b/
const LINK_STATES: readonly LinkState[] = ['connecting', 'up', 'unresponsive', 'down']

/** The node-wide metrics, whose cardinality does not grow with the number of peers. */
export const NODE_METRICS: readonly Metric[] = [
  total('envelopes.sent', 'Envelopes sent, counted once per receiver', ({ sent }) => sent),
  total('envelopes.delivered', 'Envelopes that were delivered', ({ delivered }) => delivered),
  total('envelopes.dead', 'Envelopes that became dead letters', ({ dead }) => dead),
  present('envelopes.queued', 'Envelopes waiting to be sent', ({ peers }) =>
    sumOf(peers, ({ queued }) => queued),
  ),
  present('envelopes.unacknowledged', 'Envelopes sent but not yet acknowledged', ({ peers }) =>
    sumOf(peers, ({ unacknowledged }) => unacknowledged),
  ),
  total('envelopes.received', 'Envelopes accepted by the inbox', ({ received }) => received),
  total(
    'envelopes.unobserved',
    'Envelopes that the inbox emitted while it had no subscriber',
    ({ unobserved }) => unobserved,
  ),
  total(
    'late_replies',
    'Replies that arrived after their request had ended',
    ({ lateReplies }) => lateReplies,
  ),
  {
    name: 'rx_cluster.dead_letters',
    type: 'counter',
    help: 'Dead letters by reason and outcome',
    read: ({ stats }) => deadLetterSamples(stats),
  },
  {
    name: 'rx_cluster.links',
    type: 'gauge',
    help: 'Links to peers by state',
    read: ({ links }) =>
      [...new Set([...LINK_STATES, ...links.map(({ state }) => state)])].map((state) => ({
        labels: { state },
        value: links.filter((one) => one.state === state).length,
      })),
  },
  {
    name: 'rx_cluster.members',
    type: 'gauge',
    help: 'Members that this instance knows, including itself, and listed ones that it misses',
    read: ({ links, missing }) =>
      Object.entries(missing === undefined ? {} : { known: links.length + 1, missing }).map(
        ([state, value]) => ({ labels: { state }, value }),
      ),
  },
  {
    name: 'rx_cluster.look_up.failing',
    type: 'gauge',
    help: 'Whether this instance keeps failing to look up the DNS name of its members',
    read: ({ isLookUpFailing }) =>
      isLookUpFailing === undefined ? [] : [{ value: +isLookUpFailing }],
  },
  {
    name: 'rx_cluster.jobs.subscribers',
    type: 'gauge',
    help: 'Subscribers of onOneNode and singleton by state',
    read: ({ jobs }) => jobs.map(({ count, ...labels }) => ({ labels, value: count })),
  },
  {
    name: 'rx_cluster.superseded',
    type: 'gauge',
    help: 'Whether a peer is refusing this process because a newer process has its pid',
    read: ({ links }) => [{ value: +links.some(({ reason }) => isSuperseded(reason)) }],
  },
  present('pauses', 'Calls to pause() that are still in effect', ({ pauses }) => pauses),
  total(
    'transfers.copied',
    'Buffers that had to be copied instead of transferred',
    ({ copied }) => copied,
  ),
  {
    ...total(
      'event_loop.lag',
      'Total time that this process was stalled',
      ({ lagMs }) => lagMs / 1_000,
    ),
    unit: 's',
  },
  {
    name: 'rx_cluster.certificate.expiry_timestamp',
    type: 'gauge',
    unit: 's',
    help: 'When the TLS certificate of the node or its CA expires, in Unix time',
    read: ({ stats: { certificate: tls } }) =>
      Object.entries(tls ? { node: tls.expiresAtMs, ca: tls.caExpiresAtMs } : {}).map(
        ([certificate, atMs]) => ({ labels: { certificate }, value: atMs / 1_000 }),
      ),
  },
  {
    name: 'rx_cluster.secret',
    type: 'gauge',
    help: '1 for the cluster secret that is used, and for one that is only accepted',
    read: ({ stats: { secrets = [] } }) =>
      secrets.map((fingerprint, at) => {
        return { labels: { fingerprint, role: at === 0 ? 'used' : 'accepted' }, value: 1 }
      }),
  },
  {
    name: 'rx_cluster.certificate.reload_failed',
    type: 'gauge',
    help: 'Whether the last reload of the TLS files failed',
    read: ({ stats: { certificate: tls } }) =>
      tls ? [{ value: +(tls.reloadError !== undefined) }] : [],
  },
  {
    name: 'rx_cluster.peers_unusable',
    type: 'gauge',
    help: 'Whether the node ignores its config file, or an entry of a source of peers',
    read: ({ hasUnusablePeers }) => [{ value: +hasUnusablePeers }],
  },
]

/** The metrics of streams, topics and presence. They have no samples until first use. */
export const FLOW_METRICS: readonly Metric[] = [
  {
    name: 'rx_cluster.paths.down',
    type: 'gauge',
    help: 'Peers whose connection for topics and services has failed while the main link is up',
    read: (snapshot) => (snapshot.stats.flow ? [{ value: snapshot.deadPaths }] : []),
  },
  ofFlow('gauge', 'streams.served', 'Streams that this node is serving', 'streamsServed'),
  ofFlow('gauge', 'streams.observed', 'Streams that this node is subscribed to', 'streamsObserved'),
  ofFlow('counter', 'streams.refused', 'Streams that this node refused', 'streamsRefused'),
  ofFlow(
    'counter',
    'streams.failed',
    'Observed streams and requests to oneOf that have failed',
    'streamsFailed',
  ),
  ofFlow(
    'counter',
    'calls.shed',
    'Calls that were shed because they had waited too long',
    'callsShed',
  ),
  ofFlow(
    'gauge',
    'providers.ejected',
    'Providers avoided because they are failing or slow',
    'providersEjected',
  ),
  {
    name: 'rx_cluster.provider.hung',
    type: 'gauge',
    help: 'Whether handlers whose callers have left hold all slots of a provider',
    read: ({ hung }) =>
      [...hung].map(([{ kind, name }, isHung]) => ({ labels: { kind, name }, value: +isHung })),
  },
  ofFlow('counter', 'stream_values.sent', 'Values sent on streams', 'valuesSent'),
  ofFlow('counter', 'stream_values.received', 'Values received on streams', 'valuesReceived'),
  ofFlow('counter', 'stream_values.dropped', 'Values dropped by overflow', 'valuesDropped'),
  ofFlow('counter', 'topic_messages.published', 'Messages published', 'published'),
  ofFlow('counter', 'topic_messages.unheard', 'Messages without a listener', 'unheard'),
  ofFlow('counter', 'topic_messages.received', 'Messages received', 'heard'),
  ofFlow(
    'counter',
    'topic_messages.missed',
    'Messages that this node missed because their publishers dropped them',
    'missed',
  ),
  {
    name: 'rx_cluster.topic_backlog.age',
    type: 'gauge',
    unit: 's',
    help: 'How long the oldest topic message has been waiting for the listeners of this node',
    read: ({ stats: { flow } }) => (flow ? [{ value: (flow.backlogAgeMs ?? 0) / 1_000 }] : []),
  },
  ofFlow('gauge', 'presence.entries', 'Presence entries of all nodes', 'presences'),
]

/** The metrics of each peer, with its pid as the label `peer`. */
export const PEER_METRICS: readonly Metric[] = [
  ofPeers('counter', 'peer.sent', 'Envelopes sent to this peer', ({ sent }) => sent),
  ofPeers(
    'counter',
    'peer.delivered',
    'Envelopes accepted by this peer',
    ({ delivered }) => delivered,
  ),
  ofPeers('counter', 'peer.dead', 'Dead letters for this peer', ({ dead }) => dead),
  ofPeers('counter', 'peer.received', 'Envelopes from this peer', ({ received }) => received),
  ofPeers(
    'gauge',
    'peer.queued',
    'Envelopes waiting to be sent to this peer',
    ({ queued }) => queued,
  ),
  ofPeers(
    'gauge',
    'peer.unacknowledged',
    'Envelopes sent to this peer but not yet acknowledged',
    ({ unacknowledged }) => unacknowledged,
  ),
  {
    ...ofPeers('gauge', 'peer.round_trip', 'The latest round-trip time', ({ roundTripMs }) =>
      roundTripMs === undefined ? undefined : roundTripMs / 1_000,
    ),
    unit: 's',
  },
]

/** Returns all metrics, including the per-peer ones if `peers` is true. */
export function metricsFor(peers: boolean): readonly Metric[] {
  const always = [
    ...NODE_METRICS,
    ...CALL_METRICS,
    ...FLOW_METRICS,
    ...REPLICA_METRICS,
    ...STORE_CALL_METRICS,
    ...TALLY_METRICS,
  ]
  const metrics = peers ? [...always, ...PEER_METRICS] : always
  return metrics.map((metric) => (BY_CHANNEL.test(metric.name) ? withChannels(metric) : metric))
}

/** Adds samples for each channel, with its name as the label `channel`. */
function withChannels(metric: Metric): Metric {
  const read = (snapshot: Snapshot): readonly Sample[] => [
    ...metric.read(snapshot),
    ...[...(snapshot.stats.channels ?? [])].flatMap(([channel, stats]) =>
      metric
        .read({ ...snapshot, stats })
        .map(({ labels, value }) => ({ labels: { ...labels, channel }, value })),
    ),
  ]
  return { ...metric, read }
}

/** Reads all values at one moment, so that they are consistent. */
export function takeSnapshot(node: MeasuredNode): Snapshot {
  const links = [...node.links.value.values()].filter(({ occasional }) => !occasional)
  const stats = node.stats()
  const instance = servicesOf(node.links)?.instance
  return {
    stats,
    links,
    replicas: replicaReports(node),
    tallies: servicesOf(node.links)?.tallies?.report() ?? [],
    jobs: servicesOf(node.links)?.tallies?.jobs.report() ?? [],
    missing: instance?.missing().length,
    hasUnusablePeers: unusablePeersOf(node) !== undefined,
    isLookUpFailing: instance && instance.lookUp() !== undefined,
    deadPaths: deadPaths(stats.flow && findFlow(node.links), node.links.value).length,
    hung: hungProviders(stats.calls && findFlow(node.links)),
    storeCalls: storeMetersOf(node.links)?.stats() ?? [],
    // Use only the codes from `expectErrors`, so that existing time series keep their labels.
    expected: servicesOf(node.links)?.tallies?.expected ?? new Set(),
  }
}

/** Returns the labels on all of a node's samples, since a process may run several nodes. */
export function labelsOf({ cluster, pid }: MeasuredNode): Readonly<Record<string, string>> {
  return { cluster, pid: `${pid}` }
}

function total(name: string, help: string, read: (stats: Stats) => number): Metric {
  return ofNode('counter', name, help, read)
}

function present(name: string, help: string, read: (stats: Stats) => number): Metric {
  return ofNode('gauge', name, help, read)
}

function ofNode(
  type: Metric['type'],
  name: string,
  help: string,
  read: (stats: Stats) => number,
): Metric {
  return {
    name: `rx_cluster.${name}`,
    type,
    help,
    read: ({ stats }) => [{ value: read(stats) }],
  }
}

function ofFlow(type: Metric['type'], name: string, help: string, key: keyof FlowStats): Metric {
  const read = ({ stats }: Snapshot): readonly Sample[] =>
    stats.flow === undefined ? [] : [{ value: stats.flow[key] ?? 0 }]
  return { name: `rx_cluster.${name}`, type, help, read }
}

function ofPeers(
  type: Metric['type'],
  name: string,
  help: string,
  read: (stats: PeerStats) => number | undefined,
): Metric {
  const samplesOf = ({ stats }: Snapshot): readonly Sample[] =>
    [...stats.peers].flatMap(([pid, peerStats]) => {
      const value = read(peerStats)
      return value === undefined ? [] : [{ labels: { peer: `${pid}` }, value }]
    })
  return { name: `rx_cluster.${name}`, type, help, read: samplesOf }
}

function sumOf(peers: Stats['peers'], read: (stats: PeerStats) => number): number {
  let sum = 0
  for (const stats of peers.values()) sum += read(stats)
  return sum
}

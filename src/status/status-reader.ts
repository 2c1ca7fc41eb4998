/** Reads the part of a node's status that needs no subscription, for dashboards and `health`. */
import { type Flow, findFlow } from '../services/flow/flow.ts'
import { FLOW_CHANNEL, isGroupChannel } from '../common/model/channel.ts'
import type { DeadReason } from '../common/model/dead-letter.ts'
import type { Pid } from '../common/model/pid.ts'
import type { Stats } from '../common/model/stats.ts'
import type { ClusterNode } from '../node/cluster-node.ts'
import { type NodeServices, servicesOf } from '../common/ports/node-services.ts'
import type { TallyType } from '../common/ports/facilities/tallies.ts'
import { replicaReports } from '../raft/replication/admin/node-replicas.ts'
import { storeMetersOf } from '../raft/replication/admin/store-meters.ts'
import type { Links } from '../common/model/peer.ts'
import { BACKLOG_REPORTS, type Backlog } from './node-status.ts'
import { CallReports, hungProviders } from './call-reports.ts'
import { deadPaths } from './dead-paths.ts'
import { unusablePeersOf } from './unusable-peers.ts'
import { shorten } from './preview.ts'
import type { LinkStatus, NodeStatus, ReplicaSummary } from './node-status.ts'

const TEXT_MAX = 1_000
/** The counters whose totals the dashboard needs. Others are sent only during a burst. */
const TOTALS = new Set<TallyType>([
  'published',
  'heard',
  'missed',
  'rejected',
  'job-started',
  'job-ended',
  'job-failed',
])

/** Reads successive statuses of a node. Each covers the calls since the previous one. */
export class StatusReader {
  readonly #node: ClusterNode
  readonly #flow: Flow
  readonly #allowsPayloads: boolean
  readonly #calls: readonly CallReports[]
  readonly #backlogs = new Backlogs()
  readonly #dashboards = new Set<Pid>()
  #reportedMs: number

  constructor(node: ClusterNode, allowsPayloads: boolean) {
    this.#node = node
    this.#flow = findFlow(node) as Flow
    this.#allowsPayloads = allowsPayloads
    this.#calls = [this.#flow.meters, storeMetersOf(node)].flatMap((meters) =>
      meters === undefined ? [] : new CallReports(meters, allowsPayloads),
    )
    this.#reportedMs = this.#flow.meters.nowMs()
  }

  next(): NodeStatus {
    const node = this.#node
    const services = servicesOf(node) as NodeServices
    const stats = node.stats()
    const all = [stats, ...(stats.channels?.values() ?? [])]
    // Never remove a dashboard from the set, or its past traffic would suddenly be counted.
    for (const pid of services.watchers.keys()) this.#dashboards.add(pid)
    const own = [...this.#dashboards].map((pid) =>
      stats.channels?.get(FLOW_CHANNEL)?.peers.get(pid),
    )
    const total = (key: 'sent' | 'received' | 'inFlight'): number =>
      sum(all.map((one) => one[key])) - sum(own.map((one) => one?.[key]))
    const atMs = this.#flow.meters.nowMs()
    const periodMs = atMs - this.#reportedMs
    this.#reportedMs = atMs
    const { certificate } = stats
    // Ignore backlogs behind a failed connection, which do not indicate a slow consumer.
    const failing = new Set(deadPaths(this.#flow, node.links.value, 1).map(({ pid }) => pid))
    return {
      ...presentOf(node, this.#allowsPayloads, all),
      atMs,
      periodMs,
      allowsPayloads: this.#allowsPayloads,
      isRecording: services.limits.recordEvents > 0,
      sent: total('sent'),
      received: total('received'),
      inFlight: total('inFlight'),
      deadCounts: all.flatMap((one) => one.deadLetters),
      deadLetters: [],
      services: [],
      jobs: services.tallies?.jobs.report().filter(({ count }) => count > 0),
      calls: this.#calls.flatMap((reports) => reports.next(hungProviders(this.#flow))),
      backlogs: this.#backlogs
        .next(stats, node.links.value)
        .filter(([pid, channel]) => channel !== FLOW_CHANNEL || !failing.has(pid)),
      lost: deadOf(stats, (reason) => reason !== 'expired' && reason !== 'cancelled'),
      expired: deadOf(stats, (reason) => reason === 'expired'),
      missed: stats.flow?.missed ?? 0,
      lagMs: stats.lagMs,
      certificate: certificate && {
        expiresAtMs: certificate.expiresAtMs,
        caExpiresAtMs: certificate.caExpiresAtMs,
        warnsAtMs: certificate.warnsAtMs,
        caWarnsAtMs: certificate.caWarnsAtMs,
        hasReloadFailed: certificate.reloadError !== undefined,
      },
    }
  }
}

/**
 * Returns the fields of a status that need no history and are cheap to read.
 *
 * @param all the counters of the node and its channels, for the link statistics
 */
export function presentOf(
  node: ClusterNode,
  allowsPayloads: boolean,
  all: readonly Stats[] = [],
): Pick<
  NodeStatus,
  'links' | 'replicas' | 'tallies' | 'missing' | 'lookUp' | 'unusable' | 'deadPaths' | 'olderPeers'
> {
  const { tallies, watchers, instance } = servicesOf(node) as NodeServices
  const links = [...node.links.value]
    .filter(([pid, { occasional }]) => occasional !== true && !watchers.has(pid))
    .map(([pid, { state, reason = null }]): LinkStatus => {
      const peers = all.map((stats) => stats.peers.get(pid))
      const roundTripMs = state === 'up' ? peers[0]?.roundTripMs : undefined
      const rounded = roundTripMs === undefined ? null : Math.round(roundTripMs * 100) / 100
      return [pid, state, sum(peers.map((peer) => peer?.inFlight)), rounded, reason]
    })
  return {
    links,
    missing: instance?.missing(),
    lookUp: instance?.lookUp(),
    unusable: unusablePeersOf(node),
    deadPaths: deadPaths(findFlow(node), node.links.value),
    olderPeers: findFlow(node)?.directory.olderPeers.pids,
    replicas: replicasOf(node, allowsPayloads),
    tallies: tallies?.report().filter(({ type, episode }) => episode ?? TOTALS.has(type)) ?? [],
  }
}

/** Counts dead letters. Skips the channels of Raft and the store, which resend their messages. */
function deadOf(stats: Stats, counts: (reason: DeadReason) => boolean): number {
  const channels = [...(stats.channels ?? [])].filter(([name]) => !isGroupChannel(name))
  const all = [stats, ...channels.map(([, one]) => one)].flatMap((one) => one.deadLetters)
  return sum(all.map(({ reason, count }) => (counts(reason) ? count : 0)))
}

function replicasOf(node: ClusterNode, allowsPayloads: boolean): ReplicaSummary[] {
  return replicaReports(node).map((report) => {
    const { state, commitIndex, appliedIndex, commitLag } = report
    // Hide the errors of failed replicas and snapshots unless payloads are allowed. They are the
    // only texts that can quote user data.
    const isShown = allowsPayloads || state !== 'failed'
    const problem = isShown && report.problem ? shorten(report.problem, TEXT_MAX) : undefined
    const warnings = report.warnings.map(({ problem: text, ...warning }) =>
      allowsPayloads || warning.type !== 'snapshot-failed'
        ? { ...warning, problem: shorten(text, TEXT_MAX) }
        : warning,
    )
    const lag = commitLag + commitIndex - appliedIndex
    return { ...report, problem, warnings, lag, earlierCommitIndex: 0, locks: undefined }
  })
}

function sum(values: readonly (number | undefined)[]): number {
  return values.reduce((total: number, value = 0) => total + value, 0)
}

/** Detects backlogs: queues that still hold envelopes from `BACKLOG_REPORTS` reports ago. */
class Backlogs {
  /** The counters at the last few reports, oldest first. */
  readonly #earlier: Stats[] = []

  next(stats: Stats, links: Links): Backlog[] {
    this.#earlier.push(stats)
    const before = this.#earlier.length > BACKLOG_REPORTS ? this.#earlier.shift() : undefined
    const channels = [...(stats.channels ?? [])].filter(([name]) => !isGroupChannel(name))
    return [[null, stats] as const, ...channels].flatMap(([channel, { peers }]) => {
      const earlier = channel === null ? before : before?.channels?.get(channel)
      return [...peers].flatMap(([pid, { inFlight, delivered }]): Backlog[] => {
        const [then, link] = [earlier?.peers.get(pid), links.get(pid)]
        if (then === undefined || inFlight === 0 || link?.state !== 'up' || link.occasional)
          return []
        return delivered - then.delivered < then.inFlight ? [[pid, channel, inFlight]] : []
      })
    })
  }
}

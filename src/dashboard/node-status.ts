/** Reports the links, counters, dead letters, replicas, calls and process of a node. */
import { hostname } from 'node:os'
import {
  type Observable,
  catchError,
  defer,
  exhaustMap,
  from,
  groupBy,
  ignoreElements,
  interval,
  map,
  merge,
  mergeMap,
  of,
  repeat,
  take,
  tap,
  timeout,
  timer,
} from 'rxjs'
import { FLOW_CHANNEL, isGroupChannel } from '../model/channel.ts'
import type { DeadLetter } from '../model/dead-letter.ts'
import type { Peers } from '../model/peer.ts'
import { type Pid, isPid } from '../model/pid.ts'
import type { Stats } from '../model/stats.ts'
import { replicaReports, replicasOfNode } from '../replication/admin/node-replicas.ts'
import type { LockReport } from '../replication/admin/report.ts'
import { watchEvents } from '../ports/watch-events.ts'
import { Backlogs } from './backlogs.ts'
import { CallReports } from './call-reports.ts'
import { RELEASE } from './release.ts'
import { preview, shorten } from './preview.ts'
import {
  type DeadSample,
  type LinkStatus,
  type LockList,
  type NodeStatus,
  type ProcessStatus,
  type ReplicaSummary,
  STATUS_MS,
} from './protocol.ts'
import type { WatchedNode } from './watched-node.ts'

const DEAD_LETTERS_MAX = 5
const LOCKS_MAX = 20
const BLOCKING_MAX = 5
const SERVICES_MAX = 200
/** How often the delay of the event loop is measured. */
const PROBE_MS = 50
const TEXT_MAX = 1_000
const LOCKS_TIMEOUT_MS = 5_000
/** Listing locks takes time in proportion to the leases, so a large store is asked less often. */
const PAUSE_MS_PER_LEASE = 0.2

/** Emits the status of a node every second. */
export function nodeStatus(watched: WatchedNode): Observable<NodeStatus> {
  const { node, services, flow, environment, allowsPayloads } = watched
  const { scheduler } = environment
  return defer(() => {
    const deadLetters: DeadSample[] = []
    const locks = new Map<string, LockList | undefined>()
    const commitIndexes = new Map<string, number>()
    const dashboards = new Set<Pid>()
    const claims = new Map<Pid, readonly string[]>()
    const calls = new CallReports(flow.meters, allowsPayloads)
    const backlogs = new Backlogs()
    let reportedMs = environment.monotonicMs()
    let probedMs = reportedMs
    let delayMs = 0
    const probe = (): void => {
      const nowMs = environment.monotonicMs()
      delayMs = Math.max(delayMs, nowMs - probedMs - PROBE_MS)
      probedMs = nowMs
    }
    let peers: Peers | undefined
    const report = (): NodeStatus => {
      const hasNewPeers = peers !== node.peers.value
      peers = node.peers.value
      services.measureRoundTrips()
      const stats = node.stats()
      const all = [stats, ...(stats.channels?.values() ?? [])]
      // Those that have left stay in the set, or their traffic would appear all at once.
      for (const pid of services.watchers.keys()) dashboards.add(pid)
      const own = [...dashboards].map((pid) => stats.channels?.get(FLOW_CHANNEL)?.peers.get(pid))
      const total = (key: 'sent' | 'received' | 'inFlight'): number =>
        sum(all.map((one) => one[key])) - sum(own.map((one) => one?.[key]))
      const atMs = environment.monotonicMs()
      const { certificate } = stats
      const status: NodeStatus = {
        atMs,
        periodMs: atMs - reportedMs,
        process: processOf(watched, delayMs),
        allowsPayloads,
        isRecording: services.limits.recordEvents > 0,
        sent: total('sent'),
        received: total('received'),
        inFlight: total('inFlight'),
        links: linksOf(watched, all),
        peers: hasNewPeers ? [...peers.values()].filter((one) => !one.occasional) : undefined,
        deadCounts: all.flatMap((one) => one.deadLetters),
        deadLetters: deadLetters.splice(0),
        replicas: replicasOf(watched, locks, commitIndexes),
        services: servicesOf(watched).slice(0, SERVICES_MAX),
        calls: calls.next(),
        backlogs: backlogs.next(stats, node.links.value),
        lost: lostOf(stats),
        missed: stats.flow?.missed ?? 0,
        claims: [...claims],
        certificate: certificate && {
          expiresAtMs: certificate.expiresAtMs,
          caExpiresAtMs: certificate.caExpiresAtMs,
          hasReloadFailed: certificate.reloadError !== undefined,
        },
      }
      reportedMs = atMs
      delayMs = 0
      claims.clear()
      return status
    }
    const collect = merge(
      // Unsubscribes during a flood: a subscriber makes the node decode every dead letter.
      node.deadLetters.pipe(
        take(DEAD_LETTERS_MAX),
        repeat({ delay: () => timer(STATUS_MS, scheduler) }),
        tap((deadLetter) => deadLetters.push(sampleOf(deadLetter, allowsPayloads))),
      ),
      interval(PROBE_MS, scheduler).pipe(tap(probe)),
      watchEvents(node).pipe(
        tap((event) => {
          if (event.type === 'pid-taken') claims.set(event.pid, event.endpoints)
        }),
      ),
      leadersLocks(watched).pipe(tap(([group, list]) => locks.set(group, list))),
    )
    return merge(collect.pipe(ignoreElements()), timer(0, STATUS_MS, scheduler).pipe(map(report)))
  })
}

function processOf({ name }: WatchedNode, delayMs: number): ProcessStatus {
  return {
    name,
    host: hostname(),
    release: RELEASE,
    uptimeMs: Math.round(1_000 * process.uptime()),
    rssBytes: process.memoryUsage.rss(),
    delayMs: Math.round(delayMs),
  }
}

/** A service of NestJS is one stream, and is listed as its patterns. */
function servicesOf({ flow }: WatchedNode): NodeStatus['services'] {
  return flow.providers.services.flatMap(({ id, meter, slots }): NodeStatus['services'] => {
    if (meter !== undefined) return [[id.wire, slots.running]]
    const [, service] = /^nestjs\/(.*)/s.exec(id.name) ?? []
    if (service === undefined) return []
    return flow.meters.list
      .filter((one) => one.side === 'provider' && one.name.startsWith(`${service}/`))
      .map((one) => [`${one.kind} ${one.name}`, one.stats().running])
  })
}

function lostOf(stats: Stats): number {
  const channels = [...(stats.channels ?? [])].filter(([name]) => !isGroupChannel(name))
  const counts = [stats, ...channels.map(([, one]) => one)].flatMap((one) => one.deadLetters)
  return sum(
    counts.map(({ reason, count }) => (reason === 'expired' || reason === 'cancelled' ? 0 : count)),
  )
}

function linksOf({ node, services }: WatchedNode, all: readonly Stats[]): LinkStatus[] {
  return [...node.links.value]
    .filter(([pid, { occasional }]) => occasional !== true && !services.watchers.has(pid))
    .map(([pid, { state, reason = null }]) => {
      const peers = all.map((stats) => stats.peers.get(pid))
      const roundTripMs = state === 'up' ? peers[0]?.roundTripMs : undefined
      const rounded = roundTripMs === undefined ? null : Math.round(roundTripMs * 100) / 100
      return [pid, state, sum(peers.map((peer) => peer?.inFlight)), rounded, reason]
    })
}

function replicasOf(
  { node, allowsPayloads }: WatchedNode,
  locks: ReadonlyMap<string, LockList | undefined>,
  commitIndexes: Map<string, number>,
): ReplicaSummary[] {
  return replicaReports(node).map((report) => {
    const { group, role, state, term, voters, commitIndex, appliedIndex } = report
    const problem = allowsPayloads && report.problem ? shorten(report.problem, TEXT_MAX) : undefined
    const lag = report.commitLag + commitIndex - appliedIndex
    const progress = { term, appliedIndex, lag, earlierCommitIndex: commitIndexes.get(group) ?? 0 }
    commitIndexes.set(group, commitIndex)
    const warnings = report.warnings.map(({ type, problem: text }) =>
      // Only the error of a snapshot can quote the state.
      allowsPayloads || type !== 'snapshot-failed'
        ? { type, problem: shorten(text, TEXT_MAX) }
        : { type },
    )
    const known = { problem, warnings, differsFrom: report.differsFrom }
    return { group, role, state, voters, ...progress, ...known, locks: locks.get(group) }
  })
}

/** Emits the locks of each store; undefined unless this node leads it with a majority. */
function leadersLocks({
  node,
  environment: { scheduler },
}: WatchedNode): Observable<readonly [string, LockList | undefined]> {
  const { byGroup } = replicasOfNode(node)
  const read = (group: string): Observable<LockList | undefined> => {
    const replica = byGroup.get(group)
    if (replica?.store === undefined || replica.report().role !== 'leader') return of(undefined)
    const pause = timer(replica.store.report().leases * PAUSE_MS_PER_LEASE, scheduler)
    const list = replica.store.locks(undefined).pipe(
      timeout({ first: LOCKS_TIMEOUT_MS, scheduler }),
      map(listOf),
      // The state of the replica says why it cannot read.
      catchError(() => of(undefined)),
    )
    return merge(list, pause.pipe(ignoreElements()))
  }
  return timer(0, STATUS_MS, scheduler).pipe(
    mergeMap(() => from(byGroup.keys())),
    groupBy((group) => group),
    mergeMap((ticks) =>
      ticks.pipe(
        exhaustMap(read),
        map((list) => [ticks.key, list] as const),
      ),
    ),
  )
}

function listOf(locks: readonly LockReport[]): LockList {
  const blocking = locks
    .filter(({ blockedMs = 0 }) => blockedMs > 0)
    .sort((a, b) => (b.blockedMs ?? 0) - (a.blockedMs ?? 0))
    .slice(0, BLOCKING_MAX)
  return { first: locks.slice(0, LOCKS_MAX), hasMore: locks.length > LOCKS_MAX, blocking }
}

function sampleOf(deadLetter: DeadLetter, allowsPayloads: boolean): DeadSample {
  const { envelope, reason, outcome, channel, detail } = deadLetter
  // An invalid envelope can be any value.
  const to = reason !== 'invalid' && isPid(envelope.pid) ? envelope.pid : undefined
  const sample = { to, reason, outcome, channel }
  if (!allowsPayloads) return sample
  const content = preview(envelope, TEXT_MAX)
  return { ...sample, content, detail: detail && shorten(detail, TEXT_MAX) }
}

function sum(values: readonly (number | undefined)[]): number {
  return values.reduce((total: number, value = 0) => total + value, 0)
}

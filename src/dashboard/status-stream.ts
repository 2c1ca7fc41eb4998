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
import type { DeadLetter } from '../common/model/dead-letter.ts'
import type { Peers } from '../common/model/peer.ts'
import { type Pid, isPid } from '../common/model/pid.ts'
import { replicasOfNode } from '../raft/replication/admin/node-replicas.ts'
import type { LockReport } from '../raft/replication/admin/report.ts'
import { watchEvents } from '../common/runtime/watch-events.ts'
import { StatusReader } from '../status/status-reader.ts'
import { RELEASE } from './release.ts'
import { preview, shorten } from '../status/preview.ts'
import {
  type DeadSample,
  type LockList,
  type NodeStatus,
  type ProcessStatus,
  STATUS_MS,
} from '../status/node-status.ts'
import type { WatchedNode } from './watched-node.ts'

const DEAD_LETTERS_MAX = 5
const LOCKS_MAX = 20
const BLOCKING_MAX = 5
const SERVICES_MAX = 200
/** How often the delay of the event loop is measured. */
const PROBE_MS = 50
const TEXT_MAX = 1_000
const LOCKS_TIMEOUT_MS = 5_000
/**
 * Minimum time between lock listings, per lease in the store. Listing takes longer with more
 * leases, so large stores are polled less often.
 */
const PAUSE_MS_PER_LEASE = 0.2

/** Emits the status of a node every second. */
export function nodeStatus(watched: WatchedNode): Observable<NodeStatus> {
  const { node, services, environment, allowsPayloads } = watched
  const { scheduler } = environment
  return defer(() => {
    const deadLetters: DeadSample[] = []
    const locks = new Map<string, LockList | undefined>()
    const commitIndexes = new Map<string, number>()
    const claims = new Map<Pid, readonly string[]>()
    const reader = new StatusReader(node, allowsPayloads)
    let probedMs = environment.monotonicMs()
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
      const read = reader.next()
      const replicas = read.replicas.map((one) => {
        const earlierCommitIndex = commitIndexes.get(one.group) ?? 0
        commitIndexes.set(one.group, one.commitIndex)
        return { ...one, earlierCommitIndex, locks: locks.get(one.group) }
      })
      const status: NodeStatus = {
        ...read,
        process: processOf(watched, delayMs),
        peers: hasNewPeers ? [...peers.values()].filter((one) => !one.occasional) : undefined,
        deadLetters: deadLetters.splice(0),
        replicas,
        services: servicesOf(watched).slice(0, SERVICES_MAX),
        claims: [...claims],
      }
      delayMs = 0
      claims.clear()
      return status
    }
    const collect = merge(
      // Unsubscribe during a flood, because a subscriber makes the node decode every dead letter.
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

/**
 * Lists the node's services. A NestJS service is a single stream, so its patterns are listed
 * instead.
 */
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

/** Emits each store's locks, or undefined unless this node is its leader and has a quorum. */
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
      // Ignore the error: the replica's state already shows why it cannot read.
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
    .filter(({ blockedMs }) => blockedMs > 0)
    .sort((a, b) => b.blockedMs - a.blockedMs)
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

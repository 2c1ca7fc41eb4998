/** Takes a node that listens into the cluster, and keeps it there. */
import { EMPTY, type Observable, auditTime, concat, defer, filter } from 'rxjs'
import { first, ignoreElements, last, map, merge, mergeMap, of } from 'rxjs'
import { switchMap, take, takeUntil, tap, timer } from 'rxjs'
import { shuffled } from '../discovery/shuffled.ts'
import { SourceReports } from '../discovery/source-reports.ts'
import { synced } from '../flow/one-of.ts'
import { ClusterError } from '../model/cluster-error.ts'
import { formatEndpoint } from '../model/endpoint.ts'
import { internalsOf } from '../node/node-internals.ts'
import { discoveringNodeOf } from '../ports/discovering-node.ts'
import type { Twin } from './introductions.ts'
import { type Progress, SINCE_MEMBER_MS, SINCE_START_MS, describeFailures } from './phase.ts'
import { phaseOf, refusalOf, refusalsAmong, turnedAway } from './phase.ts'
import { type Round, Search, type SearchParts } from './search.ts'

/** Processes that start together find each other within this time. */
const ALONE_MS = 2_000
/** Many routers do not pass a connection to a mapped port back inside. */
const OWN_ENDPOINT_MS = 1_000
/** A twin that is still joining has given way by then. */
const TWIN_MS = 3_000
const ASKED_AGAIN_MAX = 3

/** The cause of the error of a node that has found another process with its pid. */
export class PidTaken extends Error {}

/**
 * Emits once the node can call the members and knows their services. The search goes on until the
 * node closes.
 */
export function joinMembers(parts: SearchParts): Observable<void> {
  const { node, own, settings, environment, roster, introductions } = parts
  const { scheduler, random, monotonicMs } = environment
  const { running, changes } = introductions
  const { pid, cluster } = node
  const search = new Search(parts)
  const reports = (): SourceReports => new SourceReports(discoveringNodeOf(node.peers))
  const [refusals, waits, startMs] = [reports(), reports(), monotonicMs()]
  const time = { sinceStartMs: 0, sinceMemberMs: -1 }
  let round: Round | undefined
  let twin: (Twin & { readonly sinceMs: number }) | undefined

  const progress = (): Progress => {
    const links = [...node.links.value].filter(([, link]) => !link.occasional && !link.goodbye)
    const { hasCalled } = internalsOf(node)
    const connected = links.filter(([peer, { state }]) => state === 'up' && hasCalled(peer)).length
    const { isIdle } = introductions
    return { pid, own, settings, round, members: links.length, connected, isIdle, ...time }
  }

  function onRound(next: Round): void {
    // This host is scanned only in the first round, whose result the join still needs.
    round = { ...next, neighbours: (round ?? next).neighbours }
    changes.next()
    const refused = refusalsAmong([...next.listed, ...next.neighbours])
    if (refused.length > 0 && (introductions.hasJoined || !refusalOf(progress()))) {
      refusals.failed(turnedAway(pid, cluster, refused), 'refused')
    }
    const isAlone = time.sinceMemberMs < 0 && monotonicMs() - startMs >= ALONE_MS
    if (!isAlone || !introductions.hasJoined) return
    if (next.listed.length === refusalsAmong(next.listed).length) return
    const message = `node ${pid} is running alone because it could not reach any other member: ${describeFailures(next.listed)}`
    waits.failed(new ClusterError('NO_ANSWER', message), 'alone')
  }

  /** Two that have joined apart cannot change their pids. The one that sorts last closes. */
  function onTwin({ endpoint, incarnation }: Twin): void {
    const isNew = twin?.endpoint !== endpoint || twin.incarnation !== incarnation
    if (isNew) twin = { endpoint, incarnation, sinceMs: monotonicMs() }
    if (!introductions.hasJoined) return
    if (isNew) waits.pidTaken(pid, [formatEndpoint(own), endpoint])
    if (`${formatEndpoint(own)} ${node.incarnation}` < `${endpoint} ${incarnation}`) return
    search.keepAsking(endpoint)
    if (monotonicMs() - (twin?.sinceMs ?? Infinity) < TWIN_MS) return
    const problem = `node ${pid} is closing because the process at ${endpoint} has the same pid`
    environment.warn?.(`${problem}: restart this process, and change its pid option if it has one`)
    void node.close()
  }

  /** @throws ClusterError if another process has the pid of this node */
  function refuseTwin(): void {
    if (twin === undefined) return
    if (twin.endpoint === formatEndpoint(own)) {
      const problem = `another process already joined at ${twin.endpoint}`
      throw new ClusterError('ADDRESS_IN_USE', `${problem}: give each process its own endpoint`)
    }
    const problem = `the process at ${twin.endpoint} already has pid ${pid}`
    const message = `${problem}: stop that process, or give this one a different pid`
    throw new ClusterError('NOT_ADMITTED', message, { cause: new PidTaken() })
  }

  const count = (clock: keyof typeof time, marks: Record<string, number>): Observable<unknown> =>
    merge(
      of(0),
      ...Object.values(marks).map((ms) => timer(ms, scheduler).pipe(map(() => ms))),
    ).pipe(tap((ms) => (time[clock] = ms)))
  const met = node.links.pipe(first(() => roster.members.length > 0, undefined))
  const sinceMember = met.pipe(switchMap(() => count('sinceMemberMs', SINCE_MEMBER_MS)))
  const clocks = merge(count('sinceStartMs', SINCE_START_MS), sinceMember)
  running.add(clocks.subscribe(() => changes.next()))
  running.add(introductions.twins.subscribe(onTwin))
  // Binding proves nothing about a mapped port: it may lead to another process.
  const ownEndpoint = settings.endpoint ? introductions.ask(formatEndpoint(own)) : EMPTY
  const checked = ownEndpoint.pipe(takeUntil(timer(OWN_ENDPOINT_MS, scheduler)), ignoreElements())
  const rounds = defer(() => (twin === undefined ? search.rounds() : EMPTY))
  running.add(concat(checked, rounds).subscribe(onRound))

  const joined = merge(node.links, changes).pipe(
    auditTime(0, scheduler),
    first(() => {
      refuseTwin()
      const phase = phaseOf(progress())
      if (phase.type === 'refused') throw phase.error
      if (phase.type === 'joined' || phase.obstacle === undefined) return phase.type === 'joined'
      const message = `node ${pid} is waiting to join "${cluster}": ${phase.obstacle}`
      waits.failed(new ClusterError('NOT_READY', message), phase.type)
      return false
    }),
  )
  // Members that were joining too may have learnt of others since their first answer.
  const askedAgain = defer(() => shuffled(roster.members, random)).pipe(
    filter((peer) => roster.isPresent(peer.pid)),
    take(ASKED_AGAIN_MAX),
    mergeMap(({ endpoint }) => introductions.ask(endpoint)),
    takeUntil(timer(SINCE_MEMBER_MS.stragglers, scheduler)),
  )
  return concat(joined, askedAgain, joined, synced(node)).pipe(
    last(),
    map(() => {
      refuseTwin()
      introductions.hasJoined = true
    }),
  )
}

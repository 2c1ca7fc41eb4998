/** Takes a node that listens into the cluster, and keeps it there. */
import { EMPTY, type Observable, auditTime, concat, defer, filter } from 'rxjs'
import { first, ignoreElements, last, map, merge, mergeMap, from, startWith } from 'rxjs'
import { switchMap, take, takeUntil, tap, timer } from 'rxjs'
import { shuffled } from '../shuffled.ts'
import { synced } from '../../services/flow/one-of.ts'
import { ClusterError } from '../../common/model/cluster-error.ts'
import { internalsOf } from '../../node/node-internals.ts'
import type { SearchParts, Twin } from './introductions.ts'
import { MissingMembers } from './missing-members.ts'
import { Notices } from './notices.ts'
import { type Progress, SINCE_MEMBER_MS, SINCE_START_MS, phaseOf, refusalOf } from './phase.ts'
import { type Round, Search } from './search.ts'
import { Unreached } from './unreached.ts'

/** Processes that start together find each other within this time. */
const ALONE_MS = 2_000
/** Many routers do not pass a connection to a mapped port back inside. */
const OWN_ENDPOINT_MS = 1_000
/** A twin that is still joining gives way within this time. */
const TWIN_MS = 3_000
const ASKED_AGAIN_MAX = 3

/** The cause of the error of a node that has found another process with its pid. */
export class PidTaken extends Error {}

/**
 * Emits once the node can call the members and knows their services. The search goes on until the
 * node closes.
 */
export function joinMembers(
  parts: SearchParts,
  startMs = parts.environment.monotonicMs(),
): Observable<void> {
  const { node, place, settings, environment, roster, introductions } = parts
  const { scheduler, random, monotonicMs } = environment
  const { running, changes } = introductions
  const { pid } = node
  const search = new Search(parts)
  const notices = new Notices(parts, search)
  const missing = new MissingMembers(parts, search.listing)
  const unreached = new Unreached(parts, search, missing)
  const hasTwoSecrets = (node.stats().secrets?.length ?? 0) > 1
  const time = { sinceStartMs: 0, sinceMemberMs: -1 }
  let round: Round | undefined
  let twin: (Twin & { readonly sinceMs: number }) | undefined

  const progress = (): Progress => {
    const links = [...node.links.value].filter(([, link]) => !link.occasional && !link.goodbye)
    const { hasCalled } = internalsOf(node)
    const connected = links.filter(([peer, { state }]) => state === 'up' && hasCalled(peer)).length
    const { isIdle, hasMetCluster } = introductions
    // An answer counts only once its addresses have been asked.
    const { isDnsUnanswered } = round ?? search.listing
    const isSifting = search.sparesAsked > 0 && !hasMetCluster
    const found = { round, isSifting, isDnsUnanswered, isIdle, hasMetCluster, hasTwoSecrets }
    return {
      pid,
      own: place.endpoint,
      settings,
      members: links.length,
      connected,
      ...found,
      ...time,
    }
  }

  function onRound(next: Round): void {
    // This host is scanned only in the first round, whose result the join still needs.
    round = { ...next, neighbours: (round ?? next).neighbours }
    missing.prune()
    unreached.prune()
    changes.next()
    if (introductions.hasJoined || !refusalOf(progress())) notices.refusals(next)
    if (introductions.hasJoined) noteIfAlone()
  }

  function noteIfAlone(): void {
    const isAlone = time.sinceMemberMs < 0 && monotonicMs() - startMs >= ALONE_MS
    if (isAlone) notices.alone(round)
  }

  /** Twins that have joined apart cannot change their pids. The one that sorts last closes. */
  function onTwin({ endpoint, incarnation }: Twin): void {
    const isNew = twin?.endpoint !== endpoint || twin.incarnation !== incarnation
    if (isNew) twin = { endpoint, incarnation, sinceMs: monotonicMs() }
    if (!introductions.hasJoined) return
    if (isNew) notices.pidTaken(endpoint)
    if (`${place.endpointFor(endpoint)} ${node.incarnation}` < `${endpoint} ${incarnation}`) return
    search.lost.keepAsking(endpoint)
    if (monotonicMs() - (twin?.sinceMs ?? Infinity) < TWIN_MS) return
    const problem = `node ${pid} is closing because the process at ${endpoint} has the same pid`
    environment.warn?.(`${problem}: restart this process, and change its pid option if it has one`)
    void node.close()
  }

  /** @throws ClusterError if another process has the pid of this node */
  function refuseTwin(): void {
    if (twin === undefined) return
    if (twin.endpoint === introductions.endpoint) {
      const problem = `another process already joined at ${twin.endpoint}`
      throw new ClusterError('ADDRESS_IN_USE', `${problem}: give each process its own endpoint`)
    }
    const problem = `the process at ${twin.endpoint} already has pid ${pid}`
    const message = `${problem}: stop that process, or give this one a different pid`
    throw new ClusterError('NOT_ADMITTED', message, { cause: new PidTaken() })
  }

  const count = (clock: keyof typeof time, marks: object, passedMs = 0): Observable<unknown> =>
    from<number[]>(Object.values(marks)).pipe(
      mergeMap((ms) => timer(Math.max(0, ms - passedMs), scheduler).pipe(map(() => ms))),
      startWith(0),
      tap((ms) => (time[clock] = Math.max(time[clock], ms))),
    )
  const met = node.links.pipe(first(() => roster.members.length > 0, undefined))
  const sinceMember = met.pipe(switchMap(() => count('sinceMemberMs', SINCE_MEMBER_MS)))
  const clocks = merge(count('sinceStartMs', SINCE_START_MS, monotonicMs() - startMs), sinceMember)
  running.add(clocks.subscribe(() => changes.next()))
  running.add(introductions.twins.subscribe(onTwin))
  // Binding proves nothing about a mapped port: it may lead to another process.
  const ownEndpoint = settings.endpoint ? introductions.ask(introductions.endpoint) : EMPTY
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
      notices.waiting(phase.type, phase.obstacle)
      return false
    }),
  )
  // Members that were joining too may have learnt of others since their first answer.
  const askedAgain = defer(() => shuffled(roster.members, random)).pipe(
    filter((peer) => roster.isPresent(peer.pid)),
    take(ASKED_AGAIN_MAX),
    mergeMap((peer) => introductions.askPeer(peer)),
    takeUntil(timer(SINCE_MEMBER_MS.stragglers, scheduler)),
  )
  return concat(joined, askedAgain, joined, synced(node)).pipe(
    last(),
    map(() => {
      refuseTwin()
      introductions.hasJoined = true
      const internals = internalsOf(node)
      unreached.update()
      internals.instance = {
        hosts: introductions.hosts,
        missing: () => missing.lasting,
        lookUp: () => search.listing.lastingFailure,
        unreached: unreached.addresses,
      }
      running.add(() => (internals.instance = undefined))
      notices.joined(progress(), missing.named)
      if (time.sinceStartMs >= SINCE_START_MS.patience) noteIfAlone()
    }),
  )
}

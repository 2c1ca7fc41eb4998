/** Looks for members that a node does not know yet: in DNS, at seeds, and on neighbouring ports. */
import {
  EMPTY,
  type Observable,
  Subject,
  catchError,
  concatMap,
  defer,
  expand,
  filter,
  finalize,
  forkJoin,
} from 'rxjs'
import { from, ignoreElements, map, merge, mergeMap, of, repeat, tap, toArray } from 'rxjs'
import { backOffDelayMs } from '../../common/base/back-off.ts'
import { remember } from '../../common/base/remember.ts'
import { shuffled } from '../shuffled.ts'
import { SourceReports } from '../source-reports.ts'
import type { ClusterError } from '../../common/model/cluster-error.ts'
import {
  type HostEndpoint,
  PORT_MAX,
  formatEndpoint,
  parseHostEndpoint,
} from '../../common/model/endpoint.ts'
import type { Peer } from '../../common/model/peer.ts'
import type { Pid } from '../../common/model/pid.ts'
import { internalsOf } from '../../node/node-internals.ts'
import { delayOf } from '../../common/ports/long-timer.ts'
import { ASKS_AT_ONCE, AskQueue } from './ask-queue.ts'
import type { IntroductionParts, Introductions, Outcome } from './introductions.ts'
import { LOOK_UP_MS, isService, isUnanswered, lookUp } from './look-up.ts'
import type { Lead } from './profile.ts'

const FIRST_WAIT_MS = 250
const WAIT_MS_MAX = 5_000
/** The time limit of a look-up doubles up to this, for name servers that are slow. */
const LOOK_UP_MS_MAX = 12_000
const JITTER = 0.4
/** Of the listed endpoints, one round asks this many. Their answers name the others. */
const LISTED_MAX = 8
/** One more than in a queue, because stale addresses may not answer at all. */
const LISTED_AT_ONCE = ASKS_AT_ONCE + 1
/** One round scans the ports of this many other hosts. */
const SCANNED_HOSTS_MAX = 3
const SCAN_DELAY_MS = 15_000
/** So few members may all be new, and know no others. */
const FEW_MEMBERS = 4
const PORTS_AT_ONCE = 16
/** A partition may outlast the grace period, and no seed may be left to end it. */
const LOST_MAX = 32
const LOST_PER_ROUND = 3
const LOST_MS = 24 * 60 * 60 * 1_000
const SCANNED: Lead = { lead: 'scanned' }

/** An endpoint that has brought no peer. */
export type Failure = Exclude<Outcome, { readonly type: 'answered' }>

/** What one round has found. */
export interface Round {
  /** The failures at the endpoints of `dns` and `seeds`, and at other open ports of their hosts. */
  readonly listed: readonly Failure[]
  /** The failures at the open ports of this host, where other clusters may run. */
  readonly neighbours: readonly Failure[]
  /** Whether DNS lists addresses, but not this node's: newer members may be missing too. */
  readonly isDnsStale: boolean
  readonly isDnsUnanswered: boolean
}

/** What a search uses. */
export interface SearchParts extends IntroductionParts {
  readonly introductions: Introductions
  /** If not, this host is scanned only if nobody else is found. */
  readonly expectsNeighbours: boolean
}

/** Asks in rounds, often at first and then every 5 s. */
export class Search {
  /** Emits an address that is not joined, because it belongs to another group. */
  readonly apart: Subject<Failure> = new Subject()
  /** Whether no name server has answered the latest look-up, or the first one yet. */
  isDnsUnanswered: boolean
  /** How many endpoints are being asked in place of closed ones. */
  sparesAsked = 0
  readonly #parts: SearchParts
  readonly #lookUps: SourceReports
  /** Who has answered at a listed endpoint, which need not be the one that it calls its own. */
  #aliases = new Map<string, Pid>()
  /** When to scan the host of each closed endpoint; Infinity once that is done. */
  #scanDueMs = new Map<string, number>()
  #hasScannedOwnHost = false
  /** The endpoints of lost peers, each with the time of the loss. */
  readonly #lost = new Map<string, { readonly sinceMs: number; readonly lead: Lead | undefined }>()
  /** What `dns` and `seeds` have listed last. */
  #listing: ReadonlySet<string> = new Set()
  #lookUpMs = LOOK_UP_MS
  #isDnsStale = false

  constructor(parts: SearchParts) {
    this.#parts = parts
    this.#lookUps = new SourceReports(internalsOf(parts.node).peers.discovering)
    this.isDnsUnanswered = parts.settings.dns !== undefined
    const { roster, introductions } = parts
    const doubts = new AskQueue((peer) => this.#doubt(peer))
    introductions.running.add(doubts.running)
    introductions.running.add(roster.doubted.subscribe((peer) => doubts.add(peer)))
    roster.lost.subscribe(({ endpoint, incarnation }) =>
      this.keepAsking(endpoint, { lead: 'remembered', incarnation }),
    )
  }

  /** Emits the result of each round. */
  rounds(): Observable<Round> {
    const { random, scheduler } = this.#parts.environment
    const waitMs = (count: number): number =>
      backOffDelayMs(count - 1, FIRST_WAIT_MS, WAIT_MS_MAX, JITTER, random())
    return defer(() => merge(this.#round(), this.#revisit())).pipe(
      repeat({ delay: (count) => delayOf(waitMs(count), scheduler) }),
    )
  }

  /** Keeps asking an endpoint now and then, until something answers there. */
  keepAsking(endpoint: string, lead?: Lead): void {
    const sinceMs = this.#lost.get(endpoint)?.sinceMs ?? this.#parts.environment.monotonicMs()
    remember(this.#lost, endpoint, { sinceMs, lead }, LOST_MAX)
  }

  #doubt({ pid, endpoint }: Peer): Observable<unknown> {
    const { node, roster } = this.#parts
    if (roster.isPresent(pid) || !roster.peers.has(pid)) return EMPTY
    const incarnation = internalsOf(node).incarnationOf(pid)
    return this.#askAgain(endpoint, { lead: 'remembered', incarnation }).pipe(
      tap(({ type }) => {
        if (type === 'closed') roster.portClosed(pid)
        if (type === 'apart') roster.replaced(pid)
      }),
    )
  }

  #askAgain(endpoint: string, lead: Lead | undefined): Observable<Outcome> {
    const asked = this.#parts.introductions.ask(
      endpoint,
      this.#listing.has(endpoint) ? undefined : lead,
    )
    return asked.pipe(tap((outcome) => outcome.type === 'apart' && this.apart.next(outcome)))
  }

  #round(): Observable<Round> {
    const { roster, expectsNeighbours } = this.#parts
    const onOtherHosts = this.#listed().pipe(
      concatMap((all) => this.#askSome(this.#unknownAmong(all))),
      tap((outcome) => {
        if (outcome.type === 'answered') this.#aliases.set(outcome.endpoint, outcome.pid)
      }),
      failures(),
      concatMap((listed) => forkJoin([of(listed), this.#scan(this.#dueAmong(listed))])),
    )
    // Members on other hosts name the neighbours too.
    const ifAlone = (): Observable<readonly Failure[]> => {
      this.#hasScannedOwnHost ||= roster.members.length > 0
      return this.#scanOwnHost()
    }
    const all = expectsNeighbours
      ? forkJoin([this.#scanOwnHost(), onOtherHosts])
      : onOtherHosts.pipe(concatMap((found) => forkJoin([ifAlone(), of(found)])))
    return all.pipe(
      map(([ports, [listed, scanned]]) => {
        // A neighbour with another first port is a member if it is also listed, or named.
        const neighbours = ports.filter(
          ({ type, endpoint }) =>
            type !== 'closed' && (type !== 'apart' || !this.#isKnown(endpoint)),
        )
        for (const one of neighbours) if (one.type === 'apart') this.apart.next(one)
        const open = scanned.filter(({ type }) => type !== 'closed')
        const dns = { isDnsStale: this.#isDnsStale, isDnsUnanswered: this.isDnsUnanswered }
        return { listed: [...listed, ...open], neighbours, ...dns }
      }),
    )
  }

  /**
   * While a deployment scales up, most listed processes do not listen yet. So a newcomer asks
   * another endpoint for each closed port, until it has met the cluster.
   */
  #askSome(endpoints: readonly string[]): Observable<Outcome> {
    const { environment, introductions } = this.#parts
    const spare = [...shuffled(endpoints, environment.random)]
    const askSpare = ({ type }: Outcome): Observable<Outcome> => {
      const isSettled = introductions.hasJoined || introductions.hasMetCluster
      const next = type === 'closed' && !isSettled ? spare.pop() : undefined
      if (next === undefined) return EMPTY
      this.sparesAsked++
      return this.#askIfUnknown(next).pipe(finalize(() => this.sparesAsked--))
    }
    return from(spare.splice(0, LISTED_MAX)).pipe(
      mergeMap((one) => this.#askIfUnknown(one).pipe(expand(askSpare)), LISTED_AT_ONCE),
    )
  }

  #listed(): Observable<readonly HostEndpoint[]> {
    const { place, settings, environment } = this.#parts
    const { dns, seeds } = settings
    const list = (found: readonly HostEndpoint[]): void => {
      this.#listing = new Set([...seeds, ...found].map(formatEndpoint))
    }
    if (dns === undefined) return of(seeds).pipe(tap(list))
    const family = place.endpoint.host.startsWith('[') ? 6 : 4
    const options = { scheduler: environment.scheduler, timeoutMs: this.#lookUpMs, family } as const
    return lookUp(dns, settings, options).pipe(
      concatMap((found) => place.follow(found).pipe(map((hasMoved) => ({ found, hasMoved })))),
      map(({ found, hasMoved }) => {
        this.#isDnsStale =
          !isService(dns) && !found.some(({ host }) => host === place.endpoint.host)
        this.isDnsUnanswered = false
        this.#lookUps.works()
        if (hasMoved) this.#hasScannedOwnHost = false
        list(found)
        return [...seeds, ...(isService(dns) ? found : this.#onOtherHosts(found))]
      }),
      catchError((error: ClusterError) => {
        this.isDnsUnanswered = isUnanswered(error)
        if (this.isDnsUnanswered) this.#lookUpMs = Math.min(2 * this.#lookUpMs, LOOK_UP_MS_MAX)
        this.#lookUps.failed(error, 'no answer')
        list([])
        return of(seeds)
      }),
    )
  }

  /** An address names a host. If one process there is known, the others are known through it. */
  #onOtherHosts(found: readonly HostEndpoint[]): readonly HostEndpoint[] {
    const hosts = new Set([this.#parts.place.endpoint.host, ...this.#memberHosts()])
    return found.filter(({ host }) => !hosts.has(host))
  }

  #unknownAmong(listed: readonly HostEndpoint[]): readonly string[] {
    const { node, introductions, roster, environment } = this.#parts
    const endpoints = new Set(listed.map(formatEndpoint))
    const isKnown = (pid: Pid): boolean => pid === node.pid || roster.isPresent(pid)
    this.#aliases = new Map(
      [...this.#aliases].filter(([endpoint, pid]) => endpoints.has(endpoint) && isKnown(pid)),
    )
    // One is asked again, because it may be a load balancer that leads to other members too.
    const aliases = shuffled([...this.#aliases.keys()], environment.random).slice(1)
    for (const endpoint of [introductions.endpoint, ...aliases]) endpoints.delete(endpoint)
    for (const { endpoint } of roster.members) endpoints.delete(endpoint)
    return [...endpoints]
  }

  /** Once is enough: a neighbour that starts later finds this node. */
  #scanOwnHost(): Observable<readonly Failure[]> {
    const { place, settings } = this.#parts
    if (this.#hasScannedOwnHost || settings.endpoint) return of([])
    this.#hasScannedOwnHost = true
    return this.#scan([formatEndpoint({ ...place.endpoint, port: settings.port })], SCANNED).pipe(
      tap((failed) => {
        // A neighbour may be too busy to answer.
        const alive = failed.filter(({ type }) => type === 'silent' || type === 'contested')
        for (const { endpoint } of alive) this.keepAsking(endpoint, SCANNED)
      }),
    )
  }

  /**
   * Returns the closed first ports of the hosts to scan now. The process there may have ended before
   * its neighbours, but more often it has not begun to listen, so a large cluster waits.
   */
  #dueAmong(listed: readonly Failure[]): readonly string[] {
    const { roster, environment } = this.#parts
    const nowMs = environment.monotonicMs()
    const dueMs = nowMs + (roster.members.length < FEW_MEMBERS ? 0 : SCAN_DELAY_MS)
    const hosts = new Set([this.#parts.place.endpoint.host, ...this.#memberHosts()])
    const closed = listed.filter(
      ({ type, endpoint }) => type === 'closed' && !hosts.has(parseHostEndpoint(endpoint)?.host),
    )
    this.#scanDueMs = new Map(
      closed.map(({ endpoint }) => [endpoint, this.#scanDueMs.get(endpoint) ?? dueMs]),
    )
    const due = [...this.#scanDueMs].filter(([, atMs]) => atMs <= nowMs).slice(0, SCANNED_HOSTS_MAX)
    for (const [first] of due) this.#scanDueMs.set(first, Infinity)
    return due.map(([first]) => first)
  }

  #scan(firsts: readonly string[], lead?: Lead): Observable<readonly Failure[]> {
    return from(firsts.flatMap((first) => this.#rangeFrom(first))).pipe(
      mergeMap((one) => this.#askIfUnknown(one, lead), PORTS_AT_ONCE),
      failures(),
    )
  }

  #rangeFrom(first: string): readonly string[] {
    const parsed = parseHostEndpoint(first)
    if (parsed === undefined) return []
    const { portCount: length } = this.#parts.settings
    const ports = Array.from({ length }, (_, index) => parsed.port + index)
    return ports
      .filter((port) => port <= PORT_MAX)
      .map((port) => formatEndpoint({ ...parsed, port }))
  }

  #askIfUnknown(endpoint: string, lead?: Lead): Observable<Outcome> {
    return this.#isKnown(endpoint) ? EMPTY : this.#parts.introductions.ask(endpoint, lead)
  }

  #isKnown(endpoint: string): boolean {
    const { introductions, roster } = this.#parts
    return (
      endpoint === introductions.endpoint || roster.members.some((one) => one.endpoint === endpoint)
    )
  }

  #memberHosts(): readonly (string | undefined)[] {
    return this.#parts.roster.members.map(({ endpoint }) => parseHostEndpoint(endpoint)?.host)
  }

  /** Asks some lost peers, and one peer for the members that have not met this node. */
  #revisit(): Observable<never> {
    const { roster, environment, introductions } = this.#parts
    const nowMs = environment.monotonicMs()
    for (const [endpoint, { sinceMs }] of this.#lost) {
      if (nowMs - sinceMs >= LOST_MS || this.#isKnown(endpoint)) this.#lost.delete(endpoint)
    }
    const lost = [...this.#lost].slice(0, LOST_PER_ROUND)
    for (const [endpoint, { lead }] of lost) this.keepAsking(endpoint, lead)
    const present = roster.members.filter(({ pid }) => roster.isPresent(pid))
    const [peer] = shuffled(present, environment.random)
    const asked = from(lost).pipe(
      mergeMap(([endpoint, { lead }]) => this.#askAgain(endpoint, lead)),
      tap(({ type, endpoint }) => {
        if (['answered', 'refused', 'apart'].includes(type)) this.#lost.delete(endpoint)
      }),
    )
    return merge(asked, peer === undefined ? EMPTY : introductions.askPeer(peer)).pipe(
      ignoreElements(),
    )
  }
}

function failures(): (outcomes: Observable<Outcome>) => Observable<Failure[]> {
  return (outcomes) =>
    outcomes.pipe(
      filter((outcome) => outcome.type !== 'answered'),
      toArray(),
    )
}

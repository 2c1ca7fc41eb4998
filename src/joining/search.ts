/** Looks for members that a node does not know yet: in DNS, at seeds, and on neighbouring ports. */
import { EMPTY, type Observable, catchError, concatMap, defer, filter, forkJoin, from } from 'rxjs'
import { ignoreElements, map, merge, mergeMap, of, repeat, tap, toArray } from 'rxjs'
import { backOffDelayMs } from '../base/back-off.ts'
import { remember } from '../base/remember.ts'
import { shuffled } from '../discovery/shuffled.ts'
import { SourceReports } from '../discovery/source-reports.ts'
import type { ClusterError } from '../model/cluster-error.ts'
import {
  type HostEndpoint,
  PORT_MAX,
  formatEndpoint,
  parseHostEndpoint,
} from '../model/endpoint.ts'
import type { Pid } from '../model/pid.ts'
import type { ClusterNode } from '../node/cluster-node.ts'
import { discoveringNodeOf } from '../ports/discovering-node.ts'
import type { Environment } from '../ports/environment.ts'
import { delayOf } from '../ports/long-timer.ts'
import { ASKS_AT_ONCE } from './ask-queue.ts'
import type { Introductions, Outcome } from './introductions.ts'
import type { JoinSettings } from './join-options.ts'
import { isService, lookUp } from './look-up.ts'
import type { Roster } from './roster.ts'

const FIRST_WAIT_MS = 250
const WAIT_MS_MAX = 5_000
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
}

/** What a search uses. */
export interface SearchParts {
  readonly node: ClusterNode
  readonly own: HostEndpoint
  readonly settings: JoinSettings
  readonly environment: Environment
  readonly roster: Roster
  readonly introductions: Introductions
}

/** Asks in rounds, often at first and then every 5 s. */
export class Search {
  readonly #parts: SearchParts
  readonly #lookUps: SourceReports
  /** Who has answered at a listed endpoint, which need not be the one that it calls its own. */
  #aliases = new Map<string, Pid>()
  /** When to scan the host of each closed endpoint; Infinity once that is done. */
  #scanDueMs = new Map<string, number>()
  #hasScannedOwnHost = false
  /** The endpoints of lost peers, each with the time of the loss. */
  readonly #lost = new Map<string, number>()
  #isDnsStale = false

  constructor(parts: SearchParts) {
    this.#parts = parts
    this.#lookUps = new SourceReports(discoveringNodeOf(parts.node.peers))
    parts.roster.lost.subscribe(({ endpoint }) => this.keepAsking(endpoint))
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
  keepAsking(endpoint: string): void {
    const sinceMs = this.#lost.get(endpoint) ?? this.#parts.environment.monotonicMs()
    remember(this.#lost, endpoint, sinceMs, LOST_MAX)
  }

  #round(): Observable<Round> {
    const { environment } = this.#parts
    const onOtherHosts = this.#listed().pipe(
      concatMap((all) => {
        const unknown = shuffled(this.#unknownAmong(all), environment.random).slice(0, LISTED_MAX)
        return from(unknown).pipe(mergeMap((one) => this.#askIfUnknown(one), LISTED_AT_ONCE))
      }),
      tap((outcome) => {
        if (outcome.type === 'answered') this.#aliases.set(outcome.endpoint, outcome.pid)
      }),
      failures(),
      concatMap((listed) => forkJoin([of(listed), this.#scan(this.#dueAmong(listed))])),
    )
    return forkJoin([this.#scanOwnHost(), onOtherHosts]).pipe(
      map(([neighbours, [listed, scanned]]) => {
        return {
          listed: [...listed, ...scanned.filter(({ type }) => type !== 'closed')],
          neighbours: neighbours.filter(({ type }) => type !== 'closed'),
          isDnsStale: this.#isDnsStale,
        }
      }),
    )
  }

  #listed(): Observable<readonly HostEndpoint[]> {
    const { own, settings, environment } = this.#parts
    const { dns, seeds } = settings
    if (dns === undefined) return of(seeds)
    return lookUp(dns, settings, environment.scheduler).pipe(
      tap((found) => {
        this.#lookUps.works()
        this.#isDnsStale = !isService(dns) && !found.some(({ host }) => host === own.host)
      }),
      map((found) => [...seeds, ...(isService(dns) ? found : this.#onOtherHosts(found))]),
      catchError((error: ClusterError) => {
        this.#lookUps.failed(error, 'no answer')
        return of(seeds)
      }),
    )
  }

  /** An address names a host. If one process there is known, the others are known through it. */
  #onOtherHosts(found: readonly HostEndpoint[]): readonly HostEndpoint[] {
    const hosts = new Set([this.#parts.own.host, ...this.#memberHosts()])
    return found.filter(({ host }) => !hosts.has(host))
  }

  #unknownAmong(listed: readonly HostEndpoint[]): readonly string[] {
    const { node, own, roster, environment } = this.#parts
    const endpoints = new Set(listed.map(formatEndpoint))
    const isKnown = (pid: Pid): boolean => pid === node.pid || roster.isPresent(pid)
    this.#aliases = new Map(
      [...this.#aliases].filter(([endpoint, pid]) => endpoints.has(endpoint) && isKnown(pid)),
    )
    // One is asked again, because it may be a load balancer that leads to other members too.
    const aliases = shuffled([...this.#aliases.keys()], environment.random).slice(1)
    for (const endpoint of [formatEndpoint(own), ...aliases]) endpoints.delete(endpoint)
    for (const { endpoint } of roster.members) endpoints.delete(endpoint)
    return [...endpoints]
  }

  /** Once is enough: a neighbour that starts later finds this node. */
  #scanOwnHost(): Observable<readonly Failure[]> {
    const { own, settings } = this.#parts
    if (this.#hasScannedOwnHost || settings.endpoint) return of([])
    this.#hasScannedOwnHost = true
    return this.#scan([formatEndpoint({ ...own, port: settings.port })]).pipe(
      tap((failed) => {
        // A neighbour may be too busy to answer.
        const alive = failed.filter(({ type }) => type === 'silent' || type === 'contested')
        for (const { endpoint } of alive) this.keepAsking(endpoint)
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
    const hosts = new Set([this.#parts.own.host, ...this.#memberHosts()])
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

  #scan(firsts: readonly string[]): Observable<readonly Failure[]> {
    return from(firsts.flatMap((first) => this.#rangeFrom(first))).pipe(
      mergeMap((one) => this.#askIfUnknown(one), PORTS_AT_ONCE),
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

  #askIfUnknown(endpoint: string): Observable<Outcome> {
    return this.#isKnown(endpoint) ? EMPTY : this.#parts.introductions.ask(endpoint)
  }

  #isKnown(endpoint: string): boolean {
    const { own, roster } = this.#parts
    return (
      endpoint === formatEndpoint(own) || roster.members.some((one) => one.endpoint === endpoint)
    )
  }

  #memberHosts(): readonly (string | undefined)[] {
    return this.#parts.roster.members.map(({ endpoint }) => parseHostEndpoint(endpoint)?.host)
  }

  /** Asks some lost peers, and one peer for the members that have not met this node. */
  #revisit(): Observable<never> {
    const { roster, environment, introductions } = this.#parts
    const nowMs = environment.monotonicMs()
    for (const [endpoint, sinceMs] of this.#lost) {
      if (nowMs - sinceMs >= LOST_MS || this.#isKnown(endpoint)) this.#lost.delete(endpoint)
    }
    const lost = [...this.#lost.keys()].slice(0, LOST_PER_ROUND)
    for (const endpoint of lost) this.keepAsking(endpoint)
    const present = roster.members.filter(({ pid }) => roster.isPresent(pid))
    const [peer] = shuffled(present, environment.random)
    return from(peer === undefined ? lost : [...lost, peer.endpoint]).pipe(
      mergeMap((endpoint) => introductions.ask(endpoint)),
      tap(({ type, endpoint }) => {
        if (type === 'answered' || type === 'refused') this.#lost.delete(endpoint)
      }),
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

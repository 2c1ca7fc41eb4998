/** The endpoints that `dns` and `seeds` list. */
import { type Observable, catchError, concatMap, map, of, tap } from 'rxjs'
import { messageOf } from '../../common/base/thrown-text.ts'
import type { ClusterError } from '../../common/model/cluster-error.ts'
import {
  type HostEndpoint,
  formatEndpoint,
  parseHostEndpoint,
} from '../../common/model/endpoint.ts'
import type { Pid } from '../../common/model/pid.ts'
import type { LookUpFailure } from '../../common/ports/instance-view.ts'
import { internalsOf } from '../../node/node-internals.ts'
import { SearchingResolver } from '../search-domains.ts'
import { shuffled } from '../shuffled.ts'
import { SourceReports } from '../source-reports.ts'
import type { SearchParts } from './introductions.ts'
import { LOOK_UP_MS, adviceFor, hostOf, isService, isUnanswered, lookUp } from './look-up.ts'

/** The time limit of a look-up doubles up to this, for name servers that are slow. */
const LOOK_UP_MS_MAX = 12_000
/** CoreDNS caches the denial of a new name for 30 s, and the next look-up comes within 5 s. */
const FAILING_MS = 35_000

export class Listing {
  /** The endpoints of the latest look-up, and the seeds. */
  endpoints: ReadonlySet<string> = new Set()
  /** Whether no name server has answered the latest look-up, or the first one yet. */
  isDnsUnanswered: boolean
  /** Whether DNS lists addresses, but not this node's: newer members may be missing too. */
  isDnsStale = false
  /** The pid that answered at each listed endpoint, which may differ from that node's own. */
  aliases = new Map<string, Pid>()
  /** The error of the latest look-up, and since when all have failed. */
  failure: { readonly error: ClusterError; readonly sinceMs: number } | undefined
  readonly #parts: SearchParts
  readonly #lookUps: SourceReports
  /** The last answer of a name server. A split may cut the name servers off too. */
  #found: readonly HostEndpoint[] = []
  #lookUpMs = LOOK_UP_MS

  constructor(parts: SearchParts) {
    this.#parts = parts
    this.#lookUps = new SourceReports(internalsOf(parts.node).peers.discovering)
    this.isDnsUnanswered = parts.settings.dns !== undefined
    const { resolver } = parts.settings
    if (resolver instanceof SearchingResolver) resolver.listsUs = (hosts) => this.#listsUs(hosts)
  }

  /** The seeds, and the endpoints of the last answer that lead to other processes. */
  get wanted(): readonly HostEndpoint[] {
    const { dns = '', seeds } = this.#parts.settings
    return [...seeds, ...(isService(dns) ? this.#found : this.#onOtherHosts(this.#found))]
  }

  /** The failure of the look-ups, once it lasts. */
  get lastingFailure(): LookUpFailure | undefined {
    if (this.failure === undefined) return undefined
    const { settings, environment } = this.#parts
    const { error, sinceMs } = this.failure
    const ageMs = Math.round(environment.monotonicMs() - sinceMs)
    if (ageMs < FAILING_MS) return undefined
    const [name = '', reason, advice] = [settings.dns, messageOf(error.cause), adviceFor(error)]
    return { name, reason, advice, isUnanswered: this.isDnsUnanswered, ageMs }
  }

  /** Looks the name up, and emits the endpoints that may lead to unknown members. */
  unknown(): Observable<readonly string[]> {
    return this.#listed().pipe(map((all) => this.#unknownAmong(all)))
  }

  #listed(): Observable<readonly HostEndpoint[]> {
    const { place, settings, environment } = this.#parts
    const { dns, seeds } = settings
    const list = (found: readonly HostEndpoint[]): void => {
      this.endpoints = new Set([...seeds, ...found].map(formatEndpoint))
    }
    if (dns === undefined) return of(seeds).pipe(tap(list))
    const family = place.endpoint.host.startsWith('[') ? 6 : 4
    const options = { scheduler: environment.scheduler, timeoutMs: this.#lookUpMs, family } as const
    const startMs = environment.monotonicMs()
    return lookUp(dns, settings, options).pipe(
      concatMap((found) => place.follow(found).pipe(map(() => found))),
      map((found) => {
        this.isDnsStale = !isService(dns) && !found.some(({ host }) => host === place.endpoint.host)
        this.isDnsUnanswered = false
        this.failure = undefined
        this.#lookUps.works()
        list(found)
        this.#found = found
        return this.wanted
      }),
      catchError((error: ClusterError) => {
        this.failure = { error, sinceMs: this.failure?.sinceMs ?? startMs }
        this.isDnsUnanswered = isUnanswered(error)
        if (this.isDnsUnanswered) this.#lookUpMs = Math.min(2 * this.#lookUpMs, LOOK_UP_MS_MAX)
        else this.#found = []
        this.#lookUps.failed(error, 'no answer')
        list([])
        return of(seeds)
      }),
    )
  }

  #listsUs(hosts: readonly string[]): boolean {
    const { place, roster } = this.#parts
    const answered = [...this.aliases.keys()].map((endpoint) => parseHostEndpoint(endpoint)?.host)
    const ours = new Set([place.endpoint.host, ...roster.memberHosts, ...answered])
    return hosts.some((host) => ours.has(hostOf(host)))
  }

  /** An address names a host. If one process there is known, the others are known through it. */
  #onOtherHosts(found: readonly HostEndpoint[]): readonly HostEndpoint[] {
    const hosts = new Set([this.#parts.place.endpoint.host, ...this.#parts.roster.memberHosts])
    return found.filter(({ host }) => !hosts.has(host))
  }

  #unknownAmong(listed: readonly HostEndpoint[]): readonly string[] {
    const { node, introductions, roster, environment } = this.#parts
    const endpoints = new Set(listed.map(formatEndpoint))
    const isKnown = (pid: Pid): boolean => pid === node.pid || roster.isPresent(pid)
    this.aliases = new Map(
      [...this.aliases].filter(([endpoint, pid]) => endpoints.has(endpoint) && isKnown(pid)),
    )
    // One alias is asked again, because it may be a load balancer that leads to other members.
    const aliases = shuffled([...this.aliases.keys()], environment.random).slice(1)
    for (const endpoint of [introductions.endpoint, ...aliases]) endpoints.delete(endpoint)
    for (const { endpoint } of roster.members) endpoints.delete(endpoint)
    return [...endpoints]
  }
}

/** Looks for members on the further ports of a host. */
import { type Observable, from, mergeMap, of, tap } from 'rxjs'
import { PORT_MAX, formatEndpoint, parseHostEndpoint } from '../../common/model/endpoint.ts'
import { type Failure, type SearchParts, failures } from './introductions.ts'
import { type LostPeers, PORTS_AT_ONCE, SCANNED } from './lost-peers.ts'
import type { Lead } from './profile.ts'

/** One round scans the ports of this many other hosts. */
const SCANNED_HOSTS_MAX = 3
/** A listed process gets this long to begin listening before its host is scanned. */
const SCAN_DELAY_MS = 15_000
/** With fewer members than this, all may be new and know no others, so scans start at once. */
const FEW_MEMBERS = 4

export class PortScan {
  readonly #parts: SearchParts
  readonly #lost: LostPeers
  /** When to scan the host of each closed endpoint; Infinity once that is done. */
  #scanDueMs = new Map<string, number>()
  /** The address of this node whose ports need no further scan. The node may move to another. */
  #scannedHost: string | undefined

  constructor(parts: SearchParts, lost: LostPeers) {
    this.#parts = parts
    this.#lost = lost
  }

  /** Scans some of the hosts whose listed port is closed. */
  otherHosts(listed: readonly Failure[]): Observable<readonly Failure[]> {
    return this.#scan(this.#dueAmong(listed))
  }

  /** One scan of this host is enough: a neighbour that starts later finds this node. */
  ownHost(): Observable<readonly Failure[]> {
    const { place, settings, roster, expectsNeighbours } = this.#parts
    // Members on other hosts name the neighbours too.
    const isNeeded = expectsNeighbours || roster.members.length === 0
    const isDone = this.#scannedHost === place.endpoint.host
    this.#scannedHost = place.endpoint.host
    if (isDone || !isNeeded || settings.endpoint) return of([])
    return this.#scan([formatEndpoint({ ...place.endpoint, port: settings.port })], SCANNED).pipe(
      tap((failed) => {
        // A neighbour may be too busy to answer.
        const alive = failed.filter(({ type }) => type === 'silent' || type === 'contested')
        for (const { endpoint } of alive) this.#lost.neighbours.add(endpoint)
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
    const hosts = new Set([this.#parts.place.endpoint.host, ...this.#parts.roster.memberHosts])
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
      mergeMap((one) => this.#parts.introductions.askIfUnknown(one, lead), PORTS_AT_ONCE),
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
}

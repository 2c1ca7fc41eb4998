/** Keeps asking the endpoints of lost peers, so that a partition heals. */
import { EMPTY, type Observable, Subject, from, merge, mergeMap, tap } from 'rxjs'
import { remember } from '../../common/base/remember.ts'
import type { Peer } from '../../common/model/peer.ts'
import { internalsOf } from '../../node/node-internals.ts'
import { AskQueue } from './ask-queue.ts'
import type { Failure, Outcome, SearchParts } from './introductions.ts'
import type { Listing } from './listing.ts'
import type { Lead } from './profile.ts'

export const PORTS_AT_ONCE = 16
export const SCANNED: Lead = { lead: 'scanned' }

/** One answer names all members of the other side, so a few endpoints are enough. */
const LOST_MAX = 32
const LOST_PER_ROUND = 3
/** A partition may outlast the grace period by hours, and no seed may be left to end it. */
const LOST_MS = 24 * 60 * 60 * 1_000

export class LostPeers {
  /** Emits an address that has passed to a process of another cluster. */
  readonly apart: Subject<Failure> = new Subject()
  /** The ports of this host that were silent in its scan, until they answer or close. */
  readonly neighbours = new Set<string>()
  readonly #parts: SearchParts
  readonly #listing: Listing
  /** The endpoints of lost peers, each with the time of the loss. */
  readonly #lost = new Map<string, { readonly sinceMs: number; readonly lead: Lead | undefined }>()

  constructor(parts: SearchParts, listing: Listing) {
    this.#parts = parts
    this.#listing = listing
    const { roster, introductions } = parts
    const doubts = new AskQueue((peer) => this.#doubt(peer))
    introductions.running.add(doubts.running)
    introductions.running.add(roster.doubted.subscribe((peer) => doubts.add(peer)))
    roster.lost.subscribe(({ endpoint, incarnation }) =>
      this.keepAsking(endpoint, { lead: 'remembered', incarnation }),
    )
  }

  /** Asks the next few lost endpoints, and all silent neighbours. */
  askSome(): Observable<Outcome> {
    const { environment, introductions } = this.#parts
    const nowMs = environment.monotonicMs()
    for (const [endpoint, { sinceMs }] of this.#lost) {
      if (nowMs - sinceMs >= LOST_MS || introductions.isKnown(endpoint)) this.#lost.delete(endpoint)
    }
    const lost = [...this.#lost].slice(0, LOST_PER_ROUND)
    for (const [endpoint, { lead }] of lost) this.keepAsking(endpoint, lead)
    const ofLost = from(lost).pipe(
      mergeMap(([endpoint, { lead }]) => this.#askAgain(endpoint, lead)),
      tap(({ type, endpoint }) => {
        if (['answered', 'refused', 'apart'].includes(type)) this.#lost.delete(endpoint)
      }),
    )
    for (const one of this.neighbours) if (introductions.isKnown(one)) this.neighbours.delete(one)
    const ofNeighbours = from([...this.neighbours]).pipe(
      mergeMap((endpoint) => this.#askAgain(endpoint, SCANNED), PORTS_AT_ONCE),
      tap(({ type, endpoint }) => {
        if (type !== 'silent' && type !== 'contested') this.neighbours.delete(endpoint)
      }),
    )
    return merge(ofLost, ofNeighbours)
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
      this.#listing.endpoints.has(endpoint) ? undefined : lead,
    )
    return asked.pipe(tap((outcome) => outcome.type === 'apart' && this.apart.next(outcome)))
  }
}

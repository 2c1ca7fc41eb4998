/** Looks for members that a node does not know yet: in DNS, at seeds, and on neighbouring ports. */
import { EMPTY, type Observable, Subject, concatMap, defer, expand, finalize, forkJoin } from 'rxjs'
import { from, ignoreElements, map, merge, mergeMap, of, repeat, tap } from 'rxjs'
import { backOffDelayMs } from '../../common/base/back-off.ts'
import { delayOf } from '../../common/ports/long-timer.ts'
import { shuffled } from '../shuffled.ts'
import { ASKS_AT_ONCE } from './ask-queue.ts'
import { type Failure, type Outcome, type SearchParts, failures } from './introductions.ts'
import { LateSeeds } from './late-seeds.ts'
import { Listing } from './listing.ts'
import { LostPeers } from './lost-peers.ts'
import { PortScan } from './port-scan.ts'

const FIRST_WAIT_MS = 250
const WAIT_MS_MAX = 5_000
const JITTER = 0.4
/** Of the listed endpoints, one round asks this many. Their answers name the others. */
const LISTED_MAX = 8
/** A round asks one more endpoint at once than a queue, because stale addresses may be silent. */
const LISTED_AT_ONCE = ASKS_AT_ONCE + 1

/** The result of one round. */
export interface Round {
  /** The failures at the endpoints of `dns` and `seeds`, and at other open ports of their hosts. */
  readonly listed: readonly Failure[]
  /** The failures at the open ports of this host, where other clusters may run. */
  readonly neighbours: readonly Failure[]
  /** The state of the `Listing` in this round. */
  readonly isDnsStale: boolean
  readonly isDnsUnanswered: boolean
  readonly lookUpError?: Error | undefined
}

/** Asks in rounds, often at first and then every 5 s. */
export class Search {
  /** Emits an address that is not joined, because it belongs to another group. */
  readonly apart: Subject<Failure> = new Subject()
  readonly listing: Listing
  readonly lost: LostPeers
  /** How many endpoints are being asked in place of closed ones. */
  sparesAsked = 0
  readonly #parts: SearchParts
  readonly #scan: PortScan
  readonly #lateSeeds: LateSeeds

  constructor(parts: SearchParts) {
    this.#parts = parts
    this.listing = new Listing(parts)
    this.lost = new LostPeers(parts, this.listing)
    this.#scan = new PortScan(parts, this.lost)
    this.#lateSeeds = new LateSeeds(parts)
    this.lost.apart.subscribe(this.apart)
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

  #round(): Observable<Round> {
    const { introductions, expectsNeighbours } = this.#parts
    const onOtherHosts = this.listing.unknown().pipe(
      concatMap((unknown) => this.#askSome(unknown)),
      tap((outcome) => {
        if (outcome.type === 'answered') this.listing.aliases.set(outcome.endpoint, outcome.pid)
      }),
      failures(),
      concatMap((listed) => this.#lateSeeds.follow(listed).pipe(map(() => listed))),
      concatMap((listed) => forkJoin([of(listed), this.#scan.otherHosts(listed)])),
    )
    const all = expectsNeighbours
      ? forkJoin([this.#scan.ownHost(), onOtherHosts])
      : onOtherHosts.pipe(concatMap((found) => forkJoin([this.#scan.ownHost(), of(found)])))
    return all.pipe(
      map(([ports, [listed, scanned]]) => {
        // A neighbour with another first port is a member if it is also listed, or named.
        const neighbours = ports.filter(
          ({ type, endpoint }) =>
            type !== 'closed' && (type !== 'apart' || !introductions.isKnown(endpoint)),
        )
        for (const one of neighbours) if (one.type === 'apart') this.apart.next(one)
        const open = scanned.filter(({ type }) => type !== 'closed')
        const { isDnsStale, isDnsUnanswered, failure } = this.listing
        const ofDns = { isDnsStale, isDnsUnanswered, lookUpError: failure?.error }
        return { listed: [...listed, ...open], neighbours, ...ofDns }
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
      return introductions.askIfUnknown(next).pipe(finalize(() => this.sparesAsked--))
    }
    return from(spare.splice(0, LISTED_MAX)).pipe(
      mergeMap((one) => introductions.askIfUnknown(one).pipe(expand(askSpare)), LISTED_AT_ONCE),
    )
  }

  /** Asks some lost peers, and one peer for the members that have not met this node. */
  #revisit(): Observable<never> {
    const { roster, environment, introductions } = this.#parts
    const asked = this.lost.askSome()
    const present = roster.members.filter(({ pid }) => roster.isPresent(pid))
    const [peer] = shuffled(present, environment.random)
    return merge(asked, peer === undefined ? EMPTY : introductions.askPeer(peer)).pipe(
      ignoreElements(),
    )
  }
}

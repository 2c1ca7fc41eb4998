/** Chooses among the providers of one service. */
import type { Pid } from '../../../../common/model/pid.ts'
import type { Environment } from '../../../../common/ports/environment.ts'
import type { DirectoryRecord } from '../../directory/record.ts'
import { CallResults } from './call-results.ts'
import type { CallSetup } from './call-setup.ts'
import { ownerOfKey } from './key-owner.ts'
import { Offer } from './offer.ts'
import { Outliers } from './outliers.ts'

/** Whether a provider can be asked now (`ready`), only later (`full`), or not at all (`away`). */
export type Availability = (offer: Offer) => 'ready' | 'full' | 'away'

/** The offers of one service. */
export class Balancer {
  readonly offers = new Map<Pid, Offer>()
  readonly #outliers = new Outliers()
  readonly results: CallResults
  readonly #environment: Pick<Environment, 'random'>
  #lastOrder = 0

  constructor(environment: Pick<Environment, 'random' | 'monotonicMs'>) {
    this.results = new CallResults(this.offers, this.#outliers, environment)
    this.#environment = environment
  }

  get ejected(): number {
    return this.#outliers.ejected.size
  }

  /** One provider with `shed: false` keeps all calls, and their order. */
  get allowsShedding(): boolean {
    for (const offer of this.offers.values()) if (!offer.allowsShedding) return false
    return true
  }

  add(record: DirectoryRecord): void {
    const former = this.offers.get(record.owner.pid)
    if (former !== undefined) this.remove(former.record)
    // All callers may learn of the offers in one order, and would all begin with the first.
    this.offers.set(record.owner.pid, new Offer(record, this.#environment.random() - 1))
  }

  /** After a gap on a bus, an outdated record is removed later than its successor is added. */
  remove({ owner, ref }: DirectoryRecord): void {
    const offer = this.offers.get(owner.pid)
    if (offer?.record.ref !== ref || offer.record.owner.incarnation !== owner.incarnation) return
    this.#outliers.restore(offer.reputation)
    this.offers.delete(owner.pid)
  }

  /** A provider that is only away keeps its keys. */
  ownerOf(key: string): Offer | undefined {
    return this.offers.get(ownerOfKey(key, this.offers.keys()) as Pid)
  }

  /**
   * Chooses the offer with the least load; ties rotate. A slow provider gets the calls for which
   * the others have no room, and a failing one gets calls only if no other is reachable. One that
   * the call has tried gets it only if no other is free, and one that has rejected it only if no
   * other could take it later.
   *
   * @param silent the first choice, if it is silent. Quicker providers then count as usual
   */
  choose(
    availability: Availability,
    nowMs: number,
    setup: CallSetup,
    silent?: Offer,
  ): Offer | undefined {
    this.results.judgeOpenStreams(nowMs)
    const avoided = this.#avoidedBy(setup, availability)
    const skipped = this.#skippedBy(setup)
    let best: Offer | undefined
    let bestRank = Infinity
    let bestLoad = Infinity
    let hasWorking = false
    for (const offer of this.offers.values()) {
      if (skipped?.has(offer.pid) === true) continue
      const state = availability(offer)
      if (state !== 'away' && offer.reputation.ejectedAs !== 'failing') hasWorking = true
      if (state !== 'ready' || !offer.hasFreeSlot || avoided?.has(offer) === true) continue
      let rank = this.#rankOf(offer, nowMs, setup)
      const isQuicker = silent !== undefined && offer.isQuickerThan(silent, nowMs)
      if (isQuicker && (rank === RANK.suspect || rank === RANK.slow)) rank = RANK.usual
      const load = this.#loadOf(offer, nowMs)
      if (best && (rank - bestRank || load - bestLoad || offer.order - best.order) >= 0) continue
      best = offer
      bestRank = rank
      bestLoad = load
    }
    if (best === undefined) return undefined
    // Only answers can spoil a reputation, so a dead provider would keep the best one.
    if (silent === undefined && this.results.isSilent(best, setup, nowMs))
      return this.choose(availability, nowMs, setup, best)
    // While the others are full, no calls pass that would earn it a probe.
    const isProbe =
      bestRank === RANK.probe || this.#outliers.isProbeDue(best.reputation, nowMs, true)
    if (
      bestRank === RANK.failing &&
      hasWorking &&
      (!isProbe || setup.attempts.tried?.has(best.pid))
    )
      return undefined
    best.order = ++this.#lastOrder
    if (best.permits > 0) best.permits--
    this.#outliers.started(best.reputation, nowMs, isProbe)
    return best
  }

  /** A call that skipped every provider would wait forever, although each could answer it. */
  #skippedBy({ policy }: CallSetup): ReadonlySet<Pid> | undefined {
    const pids = policy?.avoids?.()
    return pids && [...this.offers.keys()].some((pid) => !pids.has(pid)) ? pids : undefined
  }

  #avoidedBy({ history }: CallSetup, availability: Availability): WeakSet<Offer> | undefined {
    const rejectedBy = history?.rejectedBy
    if (rejectedBy === undefined) return undefined
    for (const offer of this.offers.values()) {
      const isUsable = availability(offer) !== 'away' && offer.reputation.ejectedAs === undefined
      if (isUsable && !rejectedBy.has(offer)) return rejectedBy
    }
    return undefined
  }

  /**
   * A provider whose failures are being compared gets its share of calls at random. In a fixed
   * rotation, an error of every third call could stay with one of three providers.
   */
  #loadOf(offer: Offer, nowMs: number): number {
    if (offer.reputation.failing === undefined) return offer.load(nowMs)
    const draw = this.#environment.random()
    return draw * this.offers.size < 1 ? offer.pending - draw : offer.load(nowMs) + draw
  }

  #rankOf({ reputation, permits, pid, order }: Offer, nowMs: number, setup: CallSetup): number {
    const { ejectedAs, failing, slow, streak } = reputation
    const isStream = setup.service.kind === 'stream'
    if (setup.attempts.tried?.has(pid) === true)
      return ejectedAs === 'failing' ? RANK.failing : RANK.tried
    if (ejectedAs !== undefined) {
      // Streams may be so rare that a probe every few seconds would be a large share of them.
      const isOften = !isStream || setup.policy !== undefined
      return this.#outliers.isProbeDue(reputation, nowMs, isOften) ? RANK.probe : RANK[ejectedAs]
    }
    if (permits > 0) return RANK.permit
    // Beside long streams, a provider that loses its own always has the fewest. It would get all
    // new ones, and leave none to compare it with. Two that fail alike have no comparison, but a
    // streak.
    const isSuspect = isStream && ((failing ?? slow) !== undefined || streak < 0)
    return isSuspect && this.#lastOrder - order < this.offers.size - 1 ? RANK.suspect : RANK.usual
  }
}

/** The lowest is chosen first. */
const RANK = { probe: 0, permit: 1, usual: 2, suspect: 3, slow: 4, tried: 5, failing: 6 } as const

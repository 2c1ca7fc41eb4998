/** Chooses among the providers of one service. */
import type { Pid } from '../../../../common/model/pid.ts'
import type { Environment } from '../../../../common/ports/environment.ts'
import type { DirectoryRecord } from '../../directory/record.ts'
import { CallResults } from './call-results.ts'
import type { CallSetup } from './call-setup.ts'
import { ownerOfKey } from './key-owner.ts'
import { Offer } from './offer.ts'
import { Outliers } from './outliers.ts'

/**
 * Whether a provider can take a call now (`ready`), only later (`full`), or not at all (`away`).
 */
export type Availability = (offer: Offer) => 'ready' | 'full' | 'away'

/** The load balancer of one service. It holds one `Offer` per provider. */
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

  /**
   * Whether this node may shed its waiting calls in an overload, or move calls made by a running
   * handler ahead in the queue. False if any provider has `shed: false`.
   */
  get allowsShedding(): boolean {
    for (const offer of this.offers.values()) if (!offer.allowsShedding) return false
    return true
  }

  add(record: DirectoryRecord): void {
    const former = this.offers.get(record.owner.pid)
    if (former !== undefined) this.remove(former.record)
    // Start with a random order, or callers that received the offers in the same order would all
    // pick the same provider first.
    this.offers.set(record.owner.pid, new Offer(record, this.#environment.random() - 1))
  }

  /** Removes an offer, unless it was already replaced. */
  remove({ owner, ref }: DirectoryRecord): void {
    const offer = this.offers.get(owner.pid)
    if (offer?.record.ref !== ref || offer.record.owner.incarnation !== owner.incarnation) return
    this.#outliers.restore(offer.reputation)
    this.offers.delete(owner.pid)
  }

  /** Returns the provider that owns a key. A temporarily unreachable provider keeps its keys. */
  ownerOf(key: string): Offer | undefined {
    return this.offers.get(ownerOfKey(key, this.offers.keys()) as Pid)
  }

  /**
   * Chooses the provider with the least load, rotating among ties.
   *
   * Except for occasional test calls, a slow provider gets a call only if the others are full, and
   * a failing provider only if no other is reachable. A provider that this call has already tried
   * is used only if no other is free. A provider that rejected the request is used only if no other
   * could take it later.
   *
   * @param silent the first choice, if it has stopped answering. Providers that are quicker than it
   *   then lose their slow or suspect rank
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
    const allows = setup.policy?.allows
    let best: Offer | undefined
    let bestRank = Infinity
    let bestLoad = Infinity
    let hasWorking = false
    for (const offer of this.offers.values()) {
      if (skipped?.has(offer.pid) === true || allows?.(offer.pid) === false) continue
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
    // Choose again if the best provider is silent. A dead provider would otherwise keep its good
    // rank until its calls fail.
    if (silent === undefined && this.results.isSilent(best, setup, nowMs))
      return this.choose(availability, nowMs, setup, best)
    // Allow a probe (a test call to an ejected provider) based on time alone. While the other
    // providers are full, the call count that normally triggers a probe does not advance.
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

  /**
   * Returns the providers that the call's policy avoids, unless that is all of them. The call would
   * then wait forever, although any provider could answer it.
   */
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
   * Returns a provider's load, randomized while its failures are being evaluated. With a fixed
   * rotation, an error in every third call could always hit the same one of three providers.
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
      // For plain streams, elapsed time alone must not trigger a probe (a test call to an ejected
      // provider). Streams may be so rare that a large share would become probes.
      const isOften = !isStream || setup.policy !== undefined
      return this.#outliers.isProbeDue(reputation, nowMs, isOften) ? RANK.probe : RANK[ejectedAs]
    }
    if (permits > 0) return RANK.permit
    // Limit a suspect provider to its round-robin share of streams. If it drops long streams, it
    // always has the least load, and would get all new streams, leaving none to compare it with.
    // Check the failure streak too, because a comparison misses two providers that fail alike.
    const isSuspect = isStream && ((failing ?? slow) !== undefined || streak < 0)
    return isSuspect && this.#lastOrder - order < this.offers.size - 1 ? RANK.suspect : RANK.usual
  }
}

/** The priority of a provider for a call. The lowest rank is chosen first. */
const RANK = { probe: 0, permit: 1, usual: 2, suspect: 3, slow: 4, tried: 5, failing: 6 } as const

/** Chooses among the providers of one service. */
import { RingQueue } from '../../base/ring-queue.ts'
import type { Pid } from '../../model/pid.ts'
import type { Environment } from '../../ports/environment.ts'
import type { DirectoryRecord } from '../directory/record.ts'
import { ownerOfKey } from './key-owner.ts'
import { type CallResult, Outliers, Reputation } from './outliers.ts'

/** A provider that fails at once would otherwise always have the fewest pending calls. */
export const PENALTY_MS = 100

/** One provider, as one caller sees it. */
export class Offer {
  readonly record: DirectoryRecord
  readonly pid: Pid
  readonly concurrency: number
  readonly reputation = new Reputation()
  pending = 0
  /** Whether it has just refused a call without offering a turn: it is draining, for one. */
  isRefusing = false
  /** Whether it has refused a call for lack of a slot, so that further calls ask for turns. */
  isFull = false
  /** The turns that were asked for and have not come, and those that have and are unused. */
  askedTurns = 0
  turns = 0
  /** Why it has refused a call last. */
  refusal: string | undefined
  /** When it was chosen last, as a count of choices. Zero or less before the first. */
  order: number
  readonly #failedAtMs = new RingQueue<number>()

  constructor(record: DirectoryRecord, order: number) {
    this.record = record
    this.pid = record.owner.pid
    this.concurrency = Number(record.key)
    this.order = order
  }

  get hasFreeSlot(): boolean {
    if (this.isRefusing || this.pending >= this.concurrency) return false
    return this.turns > 0 || !(this.isFull || this.askedTurns > 0)
  }

  failed(nowMs: number): void {
    this.load(nowMs)
    this.#failedAtMs.push(nowMs)
  }

  /** Returns the pending calls, and those that have failed within `PENALTY_MS`. */
  load(nowMs: number): number {
    const failed = this.#failedAtMs
    while ((failed.at(0) ?? Infinity) <= nowMs - PENALTY_MS) failed.shift()
    return this.pending + failed.length
  }
}

/** Whether a provider can be asked now (`ready`), only later (`full`), or not at all (`away`). */
export type Availability = (offer: Offer) => 'ready' | 'full' | 'away'

/** The offers of one service. */
export class Balancer {
  readonly offers = new Map<Pid, Offer>()
  readonly #outliers = new Outliers()
  readonly #environment: Pick<Environment, 'random'>
  #lastOrder = 0

  constructor(environment: Pick<Environment, 'random'>) {
    this.#environment = environment
  }

  get ejected(): number {
    return this.#outliers.ejected.size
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
   * Chooses the offer with the least load; ties rotate. A slow provider gets the calls for which the
   * others have no room, and a failing one gets calls only if no other is reachable.
   *
   * @param tried providers that get the call only if no other is free
   */
  choose(availability: Availability, nowMs: number, tried?: ReadonlySet<Pid>): Offer | undefined {
    let best: Offer | undefined
    let [bestRank, bestLoad] = [Infinity, Infinity]
    let hasWorking = false
    for (const offer of this.offers.values()) {
      const state = availability(offer)
      if (state !== 'away' && offer.reputation.ejectedAs !== 'failing') hasWorking = true
      if (state !== 'ready' || !offer.hasFreeSlot) continue
      const rank = this.#rankOf(offer, nowMs, tried)
      const load = this.#loadOf(offer, nowMs)
      if (best && (rank - bestRank || load - bestLoad || offer.order - best.order) >= 0) continue
      ;[best, bestRank, bestLoad] = [offer, rank, load]
    }
    if (best === undefined || (bestRank === RANK.failing && hasWorking)) return undefined
    best.order = ++this.#lastOrder
    if (best.turns > 0) best.turns--
    this.#outliers.started(best.reputation, nowMs)
    return best
  }

  /** Notes the result of a call that `choose` has placed. */
  ended(offer: Offer, result: CallResult): void {
    if (this.offers.get(offer.pid) !== offer) return
    if (this.offers.size === 1) this.#outliers.restore(offer.reputation)
    else this.#outliers.ended(offer.reputation, result, this.offers.size)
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

  #rankOf({ reputation, turns, pid }: Offer, nowMs: number, tried?: ReadonlySet<Pid>): number {
    const { ejectedAs } = reputation
    if (tried?.has(pid) === true) return ejectedAs === 'failing' ? RANK.failing : RANK.tried
    if (ejectedAs === undefined) return turns > 0 ? RANK.turn : RANK.usual
    return this.#outliers.isProbeDue(reputation, nowMs) ? RANK.probe : RANK[ejectedAs]
  }
}

/** The lowest is chosen first. */
const RANK = { probe: 0, turn: 1, usual: 2, slow: 3, tried: 4, failing: 5 } as const

/**
 * Serves any number of watchers with one request at a time.
 *
 * Watchers at the same revision form a cohort. The live cohort waits for new changes. Watchers that
 * start further back catch up in separate cohorts, whose requests alternate with those of the live
 * cohort, and then join it. If a request fails with an error that a single watcher can cause, the
 * cohort is bisected to isolate the watchers at fault.
 */
import { Observable, type Subscriber, type Subscription, asapScheduler } from 'rxjs'
import { type StoreAccess, isErrorOfPart, repairedError } from '../shared/store-access.ts'
import { coverOf, covers } from '../shared/prefix-cover.ts'
import type { ChangeBatch } from '../../state/store-query.ts'
import { PREFIXES_MAX } from '../shared/store-requests.ts'
import { PrefixIndex } from '../../state/prefix-index.ts'
import type { Revision } from '../../state/store-command.ts'
import type { StoreRecord } from '../../state/store-record.ts'

type FeedAccess = Pick<StoreAccess, 'changes'> & Partial<Pick<StoreAccess, 'repaired'>>

interface Watcher {
  readonly prefix: string
  readonly subscriber: Subscriber<ChangeBatch>
  /**
   * The watcher needs no change before this revision. Its position is this or its cohort's `next`,
   * whichever is later.
   */
  first: Revision
  cohort?: Cohort
}

class Cohort {
  readonly watchers = new Set<Watcher>()
  next: Revision = Infinity
  cover: readonly string[] = []
  readonly #index = new PrefixIndex<Watcher>()
  /** The number of watchers that have left since `cover` was built. */
  #left = 0

  constructor(watchers: readonly Watcher[] = []) {
    for (const watcher of watchers) this.add(watcher)
  }

  add(watcher: Watcher): void {
    watcher.cohort = this
    this.next = Math.min(this.next, watcher.first)
    this.watchers.add(watcher)
    this.#index.add(watcher.prefix, watcher)
    this.#extendCover(watcher)
  }

  delete(watcher: Watcher): void {
    this.watchers.delete(watcher)
    this.#index.delete(watcher.prefix, watcher)
    this.#left++
  }

  /** Rebuilds `cover`, the prefixes to request, once half of the watchers have left. */
  tidy(): void {
    if (this.#left < this.watchers.size) return
    this.#left = 0
    this.cover = []
    for (const watcher of this.watchers) this.#extendCover(watcher)
  }

  /** Returns the watchers, after advancing each one's `first` to the cohort's position. */
  disband(): Watcher[] {
    for (const watcher of this.watchers) watcher.first = Math.max(watcher.first, this.next)
    return [...this.watchers]
  }

  rewind(next: Revision): void {
    if (next >= this.next) return
    this.disband()
    this.next = next
  }

  deliver({ records, next }: ChangeBatch): void {
    const found = new Map<Watcher, StoreRecord[]>()
    for (const record of records) {
      this.#index.forEachMatch(record.key, (watcher) => {
        if (record.revision < watcher.first) return
        if (found.get(watcher)?.push(record) === undefined) found.set(watcher, [record])
      })
    }
    this.next = next
    for (const [{ subscriber }, own] of found) subscriber.next({ records: own, next })
  }

  #extendCover({ prefix }: Watcher): void {
    if (!covers(this.cover, prefix)) this.cover = coverOf([...this.cover, prefix], PREFIXES_MAX)
  }
}

/** Serves the watchers of one store handle. User keys and locks have separate feeds. */
export class ChangeFeed {
  readonly #access: FeedAccess
  #live = new Cohort()
  /** New watchers that are behind the live cohort, or whose prefix its request does not include. */
  #arrivals = new Cohort()
  readonly #behind: Cohort[] = []
  #isLiveNext = true
  readonly #watchers = new Set<Watcher>()
  #phase: 'idle' | 'scheduled' | 'fetching' | 'waiting' = 'idle'
  #request: Subscription | undefined

  constructor(access: FeedAccess) {
    this.#access = access
    // No unsubscribe is needed, because the access belongs to the same handle and ends with it.
    access.repaired?.subscribe(() => this.#onRepair())
  }

  get size(): number {
    return this.#watchers.size
  }

  /**
   * Emits the changes under `prefix` from revision `first` on, in non-empty batches that never
   * split a command.
   */
  watch(prefix: string, first: Revision): Observable<ChangeBatch> {
    return new Observable((subscriber) => {
      const watcher: Watcher = { prefix, first, subscriber }
      this.#watchers.add(watcher)
      if (first >= this.#live.next && covers(this.#live.cover, prefix)) this.#live.add(watcher)
      else {
        this.#arrivals.add(watcher)
        if (this.#phase !== 'fetching') this.#schedule()
      }
      return () => {
        watcher.cohort?.delete(watcher)
        this.#watchers.delete(watcher)
        if (this.#watchers.size === 0) this.#schedule()
      }
    })
  }

  #onRepair(): void {
    for (const { subscriber } of [...this.#watchers]) subscriber.error(repairedError())
  }

  #schedule(): void {
    if (this.#phase === 'scheduled') return
    this.#phase = 'scheduled'
    this.#request?.unsubscribe()
    asapScheduler.schedule(() => this.#step())
  }

  #step(): void {
    if (this.#live.watchers.size === 0) this.#live = new Cohort()
    const hasLive = this.#live.watchers.size > 0
    const cohort = (hasLive && this.#isLiveNext ? undefined : this.#nextBehind()) ?? this.#live
    if (cohort.watchers.size === 0) {
      this.#phase = 'idle'
      return
    }
    const isLive = cohort === this.#live
    const wait = isLive && this.#behind.length === 0 && this.#arrivals.watchers.size === 0
    this.#phase = wait ? 'waiting' : 'fetching'
    cohort.tidy()
    this.#request = this.#access.changes(cohort.cover, cohort.next, wait).subscribe({
      next: (batch) => {
        // Alternate only after an answer, not after an interrupted wait, so that a stream of
        // arrivals cannot starve the live cohort.
        this.#isLiveNext = !isLive
        this.#schedule()
        // If the member has nothing newer, rewind the live cohort to this revision, so that both
        // can wait together.
        if (!isLive && batch.next === cohort.next) this.#live.rewind(batch.next)
        cohort.deliver(batch)
        if (!isLive) this.#promote(cohort)
      },
      error: (error) => {
        this.#schedule()
        if (isLive) this.#live = new Cohort()
        this.#fail(cohort.disband(), error)
      },
    })
  }

  #nextBehind(): Cohort | undefined {
    if (this.#arrivals.next < Infinity) {
      this.#promote(new Cohort(this.#arrivals.disband()))
      this.#arrivals = new Cohort()
    }
    while (this.#behind[0]?.watchers.size === 0) this.#behind.shift()
    return this.#behind.shift()
  }

  #promote(cohort: Cohort): void {
    if (this.#live.watchers.size === 0) this.#live = cohort
    else if (cohort.next < this.#live.next) this.#behind.push(cohort)
    else for (const watcher of cohort.disband()) this.#live.add(watcher)
  }

  #fail(watchers: readonly Watcher[], error: unknown): void {
    const [one] = watchers
    const areAlike = watchers.every(
      ({ prefix, first }) => prefix === one?.prefix && first === one.first,
    )
    // Fail these watchers if the request was exactly theirs, or if no single watcher can have
    // caused the error. Otherwise bisect, since the request may have included watchers that have
    // since left.
    const { cover = [], next } = one?.cohort ?? {}
    const wasExact = areAlike && next === one?.first && cover.every((own) => own === one?.prefix)
    if (wasExact || !isErrorOfPart(error)) {
      for (const { subscriber } of watchers) subscriber.error(error)
      return
    }
    const sorted = watchers.toSorted((a, b) => a.first - b.first || (a.prefix < b.prefix ? -1 : 1))
    this.#behind.push(new Cohort(sorted.splice(sorted.length >> 1)), new Cohort(sorted))
  }
}

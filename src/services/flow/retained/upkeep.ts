/**
 * The periodic maintenance of a retained topic. It removes expired entries and unused subjects,
 * checks which tombstones can be dropped, checks on entries that are expected to arrive live, and
 * releases the topic once it is idle.
 */
import { EMPTY, Subscription, catchError, from, mergeMap } from 'rxjs'
import type { Feed } from './feeds/feed.ts'
import { type Entry, compareEntries } from './history/entry.ts'
import type { History, Retention } from './history/history.ts'
import type { Losses } from './history/losses.ts'
import { Exchange, type ExchangeHost } from './fetching/exchange.ts'
import type { Keepers } from './fetching/keepers.ts'
import type { Rechecks } from './fetching/rechecks.ts'
import type { RetainedContext } from './retained-context.ts'

const SWEEP_MS = 10_000
/**
 * The pause between two expiry scans is 1 ms for each multiple of this many bytes in the history. A
 * scan reads the whole history, and this keeps the scans below 1% of a core.
 */
const BYTES_PER_PAUSE_MS = 2 ** 15
/**
 * How long to batch tombstones before checking with the peers whether they can be dropped.
 * `CONFIRM_SOON_MS` applies once the history is over half full.
 */
const CONFIRM_MS = 1_000
const CONFIRM_SOON_MS = 20
/**
 * How long an unused, empty topic is kept before it is released. Subjects are kept just as long
 * after their last listener leaves, in case one returns.
 */
const RELEASE_MS = 2 * SWEEP_MS
/**
 * The delay before checking on entries that were fetched ahead of their live delivery. Most have
 * arrived by then, and need no further fetch.
 */
const RECHECK_MS = 1_000

/** What `Upkeep` needs from its retained topic. */
export interface UpkeepHost extends ExchangeHost {
  readonly context: RetainedContext
  /** The topic's subscription. Unsubscribing it releases the topic. */
  readonly lifetime: Subscription
  /** The number of listeners, maps and subscriptions of `publish` that use the topic. */
  readonly users: number
  readonly history: History
  readonly retention: Retention
  readonly losses: Losses
  readonly rechecks: Rechecks
  feedsCovering(pattern: string): readonly Feed[]
}

/** A one-shot timer that runs its work at the earliest of the requested times. */
class Chore {
  #atMs = Infinity
  #timer = Subscription.EMPTY
  readonly #host: UpkeepHost
  readonly #work: () => void

  constructor(host: UpkeepHost, work: () => void) {
    this.#host = host
    this.#work = work
  }

  runBy(atMs: number): void {
    if (atMs >= this.#atMs) return
    this.#atMs = atMs
    this.#timer.unsubscribe()
    const { context, lifetime } = this.#host
    const delayMs = Math.max(1, Math.ceil(atMs - context.flow.mesh.slicer.nowMs))
    this.#timer = context.after(lifetime, delayMs, () => {
      this.#atMs = Infinity
      this.#work()
    })
  }

  cancel(): void {
    this.#atMs = Infinity
    this.#timer.unsubscribe()
  }
}

/** Schedules the maintenance of one retained topic. No timer runs while nothing is due. */
export class Upkeep {
  readonly #host: UpkeepHost
  readonly #keepers: Keepers
  readonly #expiry: Chore
  readonly #sweep: Chore
  readonly #confirmation: Chore
  readonly #release: Chore
  readonly #recheck: Chore
  /** The earliest times for the next expiry scan and the next tombstone check. */
  #expireFromMs = 0
  #confirmFromMs = 0
  /** The subjects that matched no pattern in use at the last sweep. */
  #unwanted = new Set<string>()

  constructor(host: UpkeepHost, keepers: Keepers) {
    this.#host = host
    this.#keepers = keepers
    this.#expiry = new Chore(host, () => this.#expire())
    this.#sweep = new Chore(host, () => this.#forgetUnwanted())
    this.#confirmation = new Chore(host, () => this.#confirmTombstones())
    this.#release = new Chore(host, () => host.lifetime.unsubscribe())
    this.#recheck = new Chore(host, () => host.rechecks.run() && this.recheckSoon())
  }

  afterWrite(): void {
    const { history, retention, losses } = this.#host
    losses.measure(history)
    this.#expiry.runBy(Math.max(history.nextExpiryMs, this.#expireFromMs))
    this.afterUse()
    if (!history.hasTombstones('unconfirmed') && !history.hasTombstones('spare')) return
    const { present, isListed, areAllPresent } = this.#keepers
    if (present.size === 0 && isListed)
      for (const tombstone of this.#dueTombstones()) history.confirm(tombstone, areAllPresent)
    const isUrgent = history.bytes > retention.bytes / 2 && history.hasTombstones('unconfirmed')
    const delayMs = isUrgent ? CONFIRM_SOON_MS : CONFIRM_MS
    this.#confirmation.runBy(Math.max(this.#nowMs + delayMs, this.#confirmFromMs))
  }

  afterUse(): void {
    const { users, history } = this.#host
    if (users + history.size > 0) this.#release.cancel()
    else this.#release.runBy(this.#nowMs + RELEASE_MS)
  }

  recheckSoon(): void {
    this.#recheck.runBy(this.#nowMs + RECHECK_MS)
  }

  sweepSoon(): void {
    this.#sweep.runBy(this.#nowMs + SWEEP_MS)
  }

  get #nowMs(): number {
    return this.#host.context.flow.mesh.slicer.nowMs
  }

  #expire(): void {
    const { history } = this.#host
    history.expire(this.#nowMs)
    this.#expireFromMs = this.#nowMs + history.bytes / BYTES_PER_PAUSE_MS
    this.afterWrite()
  }

  /**
   * Removes the subjects that matched no pattern in use in two consecutive sweeps. One sweep is not
   * enough, because a peer may be about to fetch them, or a listener may return.
   */
  #forgetUnwanted(): void {
    const { history } = this.#host
    const unwanted = history.subjects().filter((one) => this.#host.feedsCovering(one).length === 0)
    for (const subject of unwanted) if (this.#unwanted.has(subject)) history.forget(subject)
    this.#unwanted = new Set(unwanted.filter((subject) => history.has(subject)))
    if (this.#unwanted.size > 0) this.sweepSoon()
    this.afterWrite()
  }

  /**
   * Returns the tombstones to check with the peers. `spare` tombstones are left out while a node
   * that retains the topic is lost, because only that node could confirm them.
   */
  #dueTombstones(): Entry[] {
    const { history } = this.#host
    const spare = this.#keepers.areAllPresent ? history.tombstones('spare') : []
    return [...spare, ...history.tombstones('unconfirmed')]
  }

  /**
   * Fetches the cleared subjects from all peers that retain the topic. A tombstone is confirmed as
   * safe to drop if no peer has an older entry for its subject.
   */
  #confirmTombstones(): void {
    const host = this.#host
    const { history, context } = host
    const end = (hasProgressed: boolean): void => {
      this.#confirmFromMs = hasProgressed ? 0 : this.#nowMs + CONFIRM_MS
      this.afterWrite()
    }
    if (!this.#keepers.isListed) return end(false)
    const tombstones = new Map(this.#dueTombstones().map((entry) => [entry.subject, entry]))
    if (tombstones.size === 0) return end(true)
    const { areAllPresent } = this.#keepers
    let hasFailed = false
    const exchange = new Exchange(host, context.flow.mesh, [...tombstones.keys()], (entry) => {
      const tombstone = tombstones.get(entry.subject)
      if (tombstone && compareEntries(entry, tombstone) < 0) tombstones.delete(entry.subject)
    })
    // Do not confirm a tombstone while a feed for its subject is loading or catching up, because
    // that feed may have buffered an older entry.
    const isSettled = ({ subject }: Entry): boolean =>
      host.feedsCovering(subject).every(({ state }) => state === 'live')
    const complete = (): void => {
      const confirmed = [...tombstones.values()].filter(isSettled)
      for (const tombstone of confirmed) history.confirm(tombstone, areAllPresent && !hasFailed)
      end(confirmed.length > 0 && !hasFailed)
    }
    this.#confirmFromMs = Infinity
    // Treat a peer whose fetch fails as unreachable. It is queried again later.
    const fail = (): typeof EMPTY => {
      hasFailed = true
      return EMPTY
    }
    const answers = from([...this.#keepers.present.keys()]).pipe(
      mergeMap((pid) => exchange.ask(pid).pipe(catchError(fail))),
    )
    host.lifetime.add(answers.subscribe({ complete }))
  }
}

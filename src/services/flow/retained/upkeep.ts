/** Removes expired entries and unfollowed subjects from a history, and confirms its clearings. */
import { Subscription, from, mergeMap } from 'rxjs'
import { type Entry, compareEntries } from './entry.ts'
import { Exchange, type ExchangeHost } from './exchange.ts'
import type { Feed } from './feed.ts'
import type { History, Retention } from './history.ts'
import type { Keepers } from './keepers.ts'
import type { Losses } from './losses.ts'
import type { Shared } from './shared.ts'

const SWEEP_MS = 10_000
/** Expiry reads the whole history. A pause of 1 ms for each 32 KiB keeps that below 1% of a core. */
const BYTES_PER_PAUSE_MS = 2 ** 15
/** Clearings are confirmed in batches, and sooner in a history that is more than half full. */
const CONFIRM_MS = 1_000
const CONFIRM_SOON_MS = 20

/** What the upkeep needs of its topic. */
export interface UpkeepHost extends ExchangeHost {
  readonly shared: Shared
  readonly history: History
  readonly retention: Retention
  readonly losses: Losses
  feedsCovering(pattern: string): readonly Feed[]
}

/** Work that runs once, at the earliest time that it was asked for. */
class Chore {
  #atMs = Infinity
  #timer = Subscription.EMPTY
  readonly #shared: Shared
  readonly #work: () => void

  constructor(shared: Shared, work: () => void) {
    this.#shared = shared
    this.#work = work
  }

  runBy(atMs: number): void {
    if (atMs >= this.#atMs) return
    this.#atMs = atMs
    this.#timer.unsubscribe()
    const delayMs = Math.max(1, Math.ceil(atMs - this.#shared.flow.mesh.pace.nowMs))
    this.#timer = this.#shared.after(delayMs, () => {
      this.#atMs = Infinity
      this.#work()
    })
  }
}

/** The upkeep has no timer while nothing is due. */
export class Upkeep {
  readonly #host: UpkeepHost
  readonly #keepers: Keepers
  readonly #expiry: Chore
  readonly #sweep: Chore
  readonly #confirmation: Chore
  /** The next expiry and the next confirmation do not begin before these times. */
  #expireFromMs = 0
  #confirmFromMs = 0
  /** The subjects that no feed matched at the last sweep. */
  #unwanted = new Set<string>()

  constructor(host: UpkeepHost, keepers: Keepers) {
    this.#host = host
    this.#keepers = keepers
    this.#expiry = new Chore(host.shared, () => this.#expire())
    this.#sweep = new Chore(host.shared, () => this.#forgetUnwanted())
    this.#confirmation = new Chore(host.shared, () => this.#confirmClearings())
  }

  afterWrite(): void {
    const { history, retention, losses } = this.#host
    losses.measure(history)
    this.#expiry.runBy(Math.max(history.nextExpiryMs, this.#expireFromMs))
    if (!history.hasUnconfirmed) return
    if (this.#keepers.present.size === 0 && this.#keepers.areAllPresent)
      return history.unconfirmed().forEach((clearing) => history.confirm(clearing))
    const delayMs = history.bytes > retention.bytes / 2 ? CONFIRM_SOON_MS : CONFIRM_MS
    this.#confirmation.runBy(Math.max(this.#nowMs + delayMs, this.#confirmFromMs))
  }

  sweepSoon(): void {
    this.#sweep.runBy(this.#nowMs + SWEEP_MS)
  }

  get #nowMs(): number {
    return this.#host.shared.flow.mesh.pace.nowMs
  }

  #expire(): void {
    const { history } = this.#host
    history.expire(this.#nowMs)
    this.#expireFromMs = this.#nowMs + history.bytes / BYTES_PER_PAUSE_MS
    this.afterWrite()
  }

  /** A subject stays until the second sweep: a peer may be about to fetch it, or a listener be back. */
  #forgetUnwanted(): void {
    const { history } = this.#host
    const unwanted = history.subjects().filter((one) => this.#host.feedsCovering(one).length === 0)
    for (const subject of unwanted) if (this.#unwanted.has(subject)) history.forget(subject)
    this.#unwanted = new Set(unwanted.filter((subject) => history.has(subject)))
    if (this.#unwanted.size > 0) this.sweepSoon()
    this.afterWrite()
  }

  /** Asks all keepers for the cleared subjects, and confirms each clearing that no entry precedes. */
  #confirmClearings(): void {
    const host = this.#host
    const { history, shared } = host
    const end = (hasProgressed: boolean): void => {
      this.#confirmFromMs = hasProgressed ? 0 : this.#nowMs + CONFIRM_MS
      this.afterWrite()
    }
    if (!this.#keepers.areAllPresent || !history.hasUnconfirmed) return end(false)
    const clearings = new Map(history.unconfirmed().map((entry) => [entry.subject, entry]))
    const exchange = new Exchange(host, shared.flow.mesh, [...clearings.keys()], (entry) => {
      const clearing = clearings.get(entry.subject)
      if (clearing && compareEntries(entry, clearing) < 0) clearings.delete(entry.subject)
    })
    // A feed that is not live may hold an earlier entry itself.
    const isSettled = ({ subject }: Entry): boolean =>
      host.feedsCovering(subject).every(({ state }) => state === 'live')
    const complete = (): void => {
      const confirmed = [...clearings.values()].filter(isSettled)
      for (const clearing of confirmed) history.confirm(clearing)
      end(confirmed.length > 0)
    }
    this.#confirmFromMs = Infinity
    const answers = from([...this.#keepers.present.keys()]).pipe(
      mergeMap((pid) => exchange.ask(pid)),
    )
    // A keeper that fails is asked again. If that lasts, the evictions that follow are reported.
    shared.life.add(answers.subscribe({ complete, error: () => end(false) }))
  }
}

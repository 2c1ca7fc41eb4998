/**
 * Finds out for `whenShared` when the followers of a subject have this node's write of it.
 *
 * A receipt for the message would not do: a follower may buffer it behind a gap, or get it by a
 * fetch after a drop. So this node fetches the subject from each follower's history, until that has
 * the write or a later one. This needs nothing new of the follower. All waiting writes share one
 * exchange per follower at a time, so that they do not use up the streams that fetch rounds need.
 */
import { Observable, type Subscriber, onErrorResumeNext } from 'rxjs'
import type { Pid } from '../../../common/model/pid.ts'
import type { Association } from '../association/association.ts'
import { RESET_MS } from '../tuning.ts'
import { type Entry, type Origin, type Stamped, compareEntries } from './history/entry.ts'
import { Exchange, type ExchangeHost } from './fetching/exchange.ts'
import type { Keepers } from './fetching/keepers.ts'
import type { UpkeepHost } from './upkeep.ts'

/**
 * The pause before a follower is asked again doubles up to this time, which a person hardly
 * notices.
 */
const PAUSE_MS_MAX = 100
/**
 * What each waiting write adds to the pause. It is several times the work for one subject, so that
 * a follower that is asked about many subjects has time left to catch up.
 */
const PAUSE_MS_PER_WAITER = 0.1
/** How often to check again while the followers are unknown or away. Small beside a round trip. */
const POLL_MS = 10

/** What `whenShared` needs of its topic. */
export interface WriteConfirmationsHost
  extends ExchangeHost, Pick<UpkeepHost, 'context' | 'lifetime'> {
  readonly self: Origin
  pin(end: () => void): () => void
  /**
   * Returns the stamp of this node's latest write of a subject; undefined if that is not retained.
   */
  ownStampOf(subject: string): number | undefined
  /** Adds an entry to the history that was fetched outside a fetch round. */
  keep(entry: Entry): void
}

/** One subscription of `whenShared`. */
interface Waiter extends Stamped {
  readonly subject: string
  readonly subscriber: Subscriber<boolean>
  /** The followers that are known to have the write. */
  readonly confirmed: Set<Pid>
  /** How long to pause before asking again, if a follower's next answer lacks the write. */
  pauseMs: number
}

/** The calls of `whenShared` that wait on one topic. */
export class WriteConfirmations {
  readonly #host: WriteConfirmationsHost
  readonly #keepers: Keepers
  readonly #waiters = new Set<Waiter>()
  /** The followers that are being asked, or are in the pause before the next request to them. */
  readonly #busy = new Set<Pid>()
  #isCheckDue = false

  constructor(host: WriteConfirmationsHost, keepers: Keepers) {
    this.#host = host
    this.#keepers = keepers
  }

  /**
   * Emits true once the reachable followers have this node's latest write of a subject. Emits false
   * if there is no such write, or if one of them may still lack it at the timeout.
   */
  wait(subject: string, timeout: Observable<unknown>): Observable<boolean> {
    return new Observable((subscriber) => {
      const stamp = this.#host.ownStampOf(subject)
      if (stamp === undefined) return subscriber.next(false)
      const { pid, incarnation } = this.#host.self
      const confirmed = new Set<Pid>()
      const waiter = { pid, incarnation, stamp, subject, subscriber, confirmed, pauseMs: 1 }
      // At the timeout, the result is still true if only followers that are away lack the write.
      const isShared = (): boolean =>
        this.#knowsFollowers() && this.#lacking(waiter).every(({ carrier }) => carrier.isAway)
      subscriber.add(timeout.subscribe(() => subscriber.next(isShared())))
      this.#waiters.add(waiter)
      this.#checkSoon()
      return this.#host.pin(() => this.#waiters.delete(waiter))
    })
  }

  #checkSoon(delayMs = 0): void {
    if (this.#isCheckDue || this.#waiters.size === 0) return
    this.#isCheckDue = true
    const { context, lifetime } = this.#host
    if (delayMs === 0) context.later(() => this.#check())
    else context.after(lifetime, delayMs, () => this.#check())
  }

  #check(): void {
    this.#isCheckDue = false
    if (!this.#knowsFollowers()) return this.#checkSoon(POLL_MS)
    const waitersByFollower = new Map<Pid, Waiter[]>()
    for (const waiter of [...this.#waiters]) {
      const lacking = this.#lacking(waiter)
      if (lacking.length === 0) waiter.subscriber.next(true)
      for (const { pid, carrier } of lacking) {
        if (carrier.isAway) this.#checkSoon(POLL_MS)
        else if (waitersByFollower.has(pid)) waitersByFollower.get(pid)?.push(waiter)
        else waitersByFollower.set(pid, [waiter])
      }
    }
    for (const [pid, waiters] of waitersByFollower)
      if (!this.#busy.has(pid)) this.#ask(pid, waiters)
  }

  /**
   * Returns whether the followers are known. A peer that has just connected has yet to send its
   * patterns.
   */
  #knowsFollowers(): boolean {
    const { mesh, directory, publishers } = this.#host.context.flow
    if (!this.#keepers.isListed || publishers.rendezvous.isFinding(this.#host.name)) return false
    return [...mesh.peers.values()].every(
      ({ isAway, association }) => isAway || (association && directory.isCurrent(association)),
    )
  }

  /**
   * Returns the followers that are not known to have a write, except those away for longer than
   * `RESET_MS`.
   */
  #lacking({ subject, confirmed }: Waiter): Association[] {
    const { mesh, publishers } = this.#host.context.flow
    const awayMs = (pid: Pid): number =>
      mesh.environment.monotonicMs() - (mesh.peers.get(pid)?.awaySinceMs ?? -Infinity)
    // A listener that defines the topic without `retain` is no keeper, and has no history to ask.
    return publishers
      .listenersOf(this.#host.name, subject)
      .filter(({ pid }) => this.#keepers.present.has(pid) && !confirmed.has(pid))
      .filter(
        ({ pid, carrier, isEnded }) => !isEnded && (!carrier.isAway || awayMs(pid) < RESET_MS),
      )
  }

  #ask(pid: Pid, waiters: readonly Waiter[]): void {
    const host = this.#host
    const latest = new Map<string, Entry>()
    const onEntry = (entry: Entry): void => {
      latest.set(entry.subject, entry)
      // The follower's own entries go into this node's history. By sending them, the follower
      // counts them as handed over, and may close.
      if (entry.pid === pid) host.keep(entry)
    }
    const onEnded = (): void => {
      let pauseMs = PAUSE_MS_MAX
      let lacking = 0
      for (const waiter of waiters) {
        const entry = latest.get(waiter.subject)
        if (entry !== undefined && compareEntries(entry, waiter) >= 0) waiter.confirmed.add(pid)
        else {
          lacking++
          pauseMs = Math.min(pauseMs, (waiter.pauseMs *= 2))
        }
      }
      pauseMs += Math.floor(lacking * PAUSE_MS_PER_WAITER)
      if (lacking === 0) this.#busy.delete(pid)
      else host.context.after(host.lifetime, pauseMs, () => this.#resume(pid))
      this.#checkSoon()
    }
    // The request has no checksums, or an empty answer could mean either the same entries or none.
    const side = { name: host.name, entriesOf: () => [], fetch: host.fetch.bind(host) }
    const subjects = [...new Set(waiters.map(({ subject }) => subject))]
    const answer = new Exchange(side, host.context.flow.mesh, subjects, onEntry).ask(pid)
    this.#busy.add(pid)
    // The fetch runs to its end even if all waiters leave, because its entries are kept. After an
    // error, the follower is asked again.
    host.lifetime.add(onErrorResumeNext(answer).subscribe({ complete: onEnded }))
  }

  #resume(pid: Pid): void {
    this.#busy.delete(pid)
    this.#checkSoon()
  }
}

/**
 * The listeners of one feed (the ordered entries of one pattern). Each listener first gets a replay
 * of the history, and then the feed's entries.
 *
 * The history may already hold *prefetched* entries: fetched ones that existing listeners still
 * expect to receive from the publisher. Making a new listener wait for them too would delay its
 * current values by the publisher's whole backlog. So its replay includes them, and it then *skips*
 * the live entries that the replay has already covered.
 */
import type { Listener, Missed } from '../../topics/topic-carrier.ts'
import type { Entry } from '../history/entry.ts'
import type { Retention } from '../history/history.ts'
import { Watermarks } from './watermarks.ts'
import type { PrefetchedEntries } from './prefetched-entries.ts'

/**
 * The priority of a message in the backlog. An ordinary message has none.
 *
 * - `joining`: it is part of a new listener's replay, and may run ahead of `overtaken` messages.
 * - `overtaken`: a fetch has already given the maps this message, or a later one of its subject.
 */
export type Priority = 'joining' | 'overtaken'

/** What `FeedListeners` needs from its retained topic. */
export interface ListenersHost {
  readonly retention: Retention
  /** Queues an entry in the backlog, for delivery to `listeners`. */
  emit(listeners: readonly Listener[], entry: Entry, isReplayed: boolean, priority?: Priority): void
  /**
   * Calls `visit` for each listener, once all previously emitted entries have been delivered. With
   * `isJoining`, the calls may run ahead of slow listeners.
   */
  tell(
    listeners: readonly Listener[],
    visit: (listener: Listener) => void,
    isJoining?: boolean,
  ): void
}

/** Decides which listeners get each entry, and which entries are replayed to a new listener. */
export class FeedListeners {
  readonly #host: ListenersHost
  readonly #passed: Pick<Watermarks, 'of'>
  readonly #prefetched: Pick<PrefetchedEntries, 'isEmpty' | 'watermarks'>
  readonly #listeners = new Set<Listener>()
  /**
   * The listeners, cached as an array. Queued entries refer to this array, so it is replaced, never
   * mutated.
   */
  #listed: readonly Listener[] | undefined
  /**
   * For each new listener, the timestamps up to which it skips live entries, because its replay
   * included them. Empty unless a fetch has brought entries ahead of their live delivery.
   */
  readonly #skips = new Map<Listener, Watermarks>()

  constructor(
    host: ListenersHost,
    passed: Pick<Watermarks, 'of'>,
    prefetched: Pick<PrefetchedEntries, 'isEmpty' | 'watermarks'>,
  ) {
    this.#host = host
    this.#passed = passed
    this.#prefetched = prefetched
  }

  /**
   * Replays the history to a new listener, and then adds the listener. The replay has only the
   * entries that this feed has already emitted, or has fetched ahead of their live delivery.
   * @param isActive returns false once the listener has unsubscribed
   */
  add(listener: Listener, retained: readonly Entry[], isActive: () => boolean): void {
    const [host, only] = [this.#host, [listener]]
    const replayed = new Watermarks()
    const prefetched = this.#prefetched.watermarks
    for (const entry of retained) {
      if (entry.stamp > Math.max(this.#passed.of(entry), prefetched.of(entry))) continue
      const watermark = replayed.of(entry)
      if (watermark > 0 && entry.previous > watermark)
        host.tell(only, (one) => one.missed({ pid: entry.pid, reason: 'lost' }), true)
      replayed.set(entry)
      if (!entry.isTombstone) host.emit(only, entry, true, 'joining')
    }
    // Queue `ready` behind the backlog, like a live message, because it signals that live messages
    // follow.
    if (listener.ready !== undefined) host.tell(only, (one) => one.ready?.())
    // Do not add a listener that unsubscribed during its replay, as with `take(1)`.
    if (!isActive()) return
    this.#listeners.add(listener)
    if (!this.#prefetched.isEmpty) this.#skips.set(listener, prefetched)
    this.#listed = undefined
  }

  remove(listener: Listener): void {
    this.#skips.delete(listener)
    if (this.#listeners.delete(listener)) this.#listed = undefined
  }

  /** Emits an entry to all listeners, except new ones whose replay already covered it. */
  emit(entry: Entry, isReplayed: boolean, priority?: Priority): void {
    const isForAll = this.#skips.size === 0 || entry.stamp === 0
    const listeners = isForAll ? this.#all : this.#all.filter((one) => !this.#isStale(entry, one))
    this.#host.emit(listeners, entry, isReplayed, priority)
  }

  /** Notifies all listeners of a gap, after the entries that were already emitted. */
  report(gap: Missed): void {
    this.#host.tell(this.#all, (one) => one.missed({ ...gap }))
  }

  /**
   * Stops filtering live entries for new listeners. Called once no fetched entry is still expected
   * to arrive live.
   */
  endSkips(): void {
    this.#skips.clear()
  }

  /** For tests: yields a description of each violated invariant. */
  *violations(isLoaded: boolean): Iterable<string> {
    const listed = this.#listed ?? [...this.#listeners]
    if (!isLoaded && this.#listeners.size > 0) yield 'it has a listener while loading'
    if (listed.some((one) => !this.#listeners.has(one))) yield 'a listener has not left'
    if (listed.length !== this.#listeners.size) yield 'a listener is left out'
    if (this.#prefetched.isEmpty && this.#skips.size > 0) yield 'a listener skips without a reason'
  }

  get #all(): readonly Listener[] {
    return (this.#listed ??= [...this.#listeners])
  }

  /**
   * Returns whether a listener's replay already included this entry, or a later one that replaces
   * it.
   */
  #isStale(entry: Entry, listener: Listener): boolean {
    const watermarks = this.#skips.get(listener)
    if (watermarks === undefined) return false
    const isOnlyLatest = this.#host.retention.count === 1
    return entry.stamp <= watermarks.of(entry) || (isOnlyLatest && !watermarks.isLatest(entry))
  }
}

/**
 * The listeners of one feed. Each begins with a replay of the history, and then gets the feed's
 * entries.
 *
 * The history may already have prefetched entries, for which the running listeners still wait.
 * Making a new listener wait for them too would delay its current values by the publisher's whole
 * backlog. So its replay includes them, and it then *skips* the live entries that would take it
 * back behind that replay.
 */
import type { Listener, Missed } from '../../topics/topic-carrier.ts'
import type { Entry } from '../history/entry.ts'
import type { Retention } from '../history/history.ts'
import { Watermarks } from './watermarks.ts'
import type { PrefetchedEntries } from './prefetched-entries.ts'

/**
 * The priority of a message in the backlog. An ordinary message has none.
 *
 * - `joining`: it is part of a new listener's replay, and may pass overtaken messages.
 * - `overtaken`: a fetch has already brought it, or a later one of its subject, to the maps.
 */
export type Priority = 'joining' | 'overtaken'

/** What the listeners of a feed need of their topic. */
export interface ListenersHost {
  readonly retention: Retention
  /** Adds an entry to the backlog, from which these listeners get it. */
  emit(listeners: readonly Listener[], entry: Entry, isReplayed: boolean, priority?: Priority): void
  /**
   * Calls back for each listener, once the entries that were emitted before have been delivered.
   */
  tell(
    listeners: readonly Listener[],
    visit: (listener: Listener) => void,
    isJoining?: boolean,
  ): void
}

/** Decides which listeners get an entry, and what a new one has replayed. */
export class FeedListeners {
  readonly #host: ListenersHost
  readonly #passed: Pick<Watermarks, 'of'>
  readonly #prefetched: Pick<PrefetchedEntries, 'isEmpty' | 'watermarks'>
  readonly #listeners = new Set<Listener>()
  /**
   * A cache of the listeners as an array. Entries in the backlog refer to it, so it is replaced and
   * never edited.
   */
  #listed: readonly Listener[] | undefined
  /**
   * By listener, the watermarks up to which it skips live entries. Empty while nothing is
   * prefetched.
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
   * Replays to a listener those retained entries that have passed or are prefetched, and then adds
   * it.
   *
   * @param isActive returns false once the listener has left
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
    // `ready` promises that live messages follow, so it waits behind the backlog, as those do.
    if (listener.ready !== undefined) host.tell(only, (one) => one.ready?.())
    // A listener may leave during its replay, as with `take(1)`.
    if (!isActive()) return
    this.#listeners.add(listener)
    if (!this.#prefetched.isEmpty) this.#skips.set(listener, prefetched)
    this.#listed = undefined
  }

  remove(listener: Listener): void {
    this.#skips.delete(listener)
    if (this.#listeners.delete(listener)) this.#listed = undefined
  }

  /** Gives an entry to all listeners, except new ones whose replay has covered it. */
  emit(entry: Entry, isReplayed: boolean, priority?: Priority): void {
    const isForAll = this.#skips.size === 0 || entry.stamp === 0
    const listeners = isForAll ? this.#all : this.#all.filter((one) => !this.#isStale(entry, one))
    this.#host.emit(listeners, entry, isReplayed, priority)
  }

  /** Tells all listeners of a gap, behind the entries that were emitted before. */
  report(gap: Missed): void {
    this.#host.tell(this.#all, (one) => one.missed({ ...gap }))
  }

  /**
   * Ends the skipping of all listeners. The feed calls this once it has no prefetched entry left.
   */
  endSkips(): void {
    this.#skips.clear()
  }

  /** For tests: names each invariant of the fields that does not hold. */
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
   * Returns whether a listener has already had this entry replayed, or a later one that replaces
   * it.
   */
  #isStale(entry: Entry, listener: Listener): boolean {
    const watermarks = this.#skips.get(listener)
    if (watermarks === undefined) return false
    const isOnlyLatest = this.#host.retention.count === 1
    return entry.stamp <= watermarks.of(entry) || (isOnlyLatest && !watermarks.isLatest(entry))
  }
}

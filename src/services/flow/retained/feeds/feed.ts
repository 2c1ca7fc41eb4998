/**
 * Joins the fetched and the live entries of one pattern into one sequence, for all its listeners.
 *
 * Live entries can have gaps: a publisher's queue may overflow, and a new feed has missed all
 * earlier ones. A fetch fills a gap, but it takes time, and its answer overlaps with what has come
 * live meanwhile. Emitting both as they arrive would repeat and reorder entries. So the feed keeps
 * a publisher's live entries in a *reorder buffer* from a gap on, and a fetch round sorts the
 * fetched ones in between. To *pass* an entry is to add it to the history and emit it, unless the
 * feed's watermarks show that it has passed before.
 *
 *     loading ── first fetch round, or copy ──▶ live ── gap, or new entries ──▶ catching-up
 *                of a wider feed                 ▲─────────── fetch round ───────────┘
 *
 * While a publisher is out of reach, its order holds only within each subject. With `retain: 1`, a
 * message older than an emitted one is skipped.
 */
import type { Incarnation } from '../../../../common/model/envelope.ts'
import type { Pid } from '../../../../common/model/pid.ts'
import { covers } from '../../topics/subjects.ts'
import type { Listener, Missed } from '../../topics/topic-carrier.ts'
import { type Entry, sizeOf } from '../history/entry.ts'
import type { History } from '../history/history.ts'
import { Backfill } from './backfill.ts'
import { FeedListeners, type ListenersHost } from './feed-listeners.ts'
import { FetchTargets, type FetchRoundState, type TargetsHost } from './fetch-targets.ts'
import { Watermarks } from './watermarks.ts'
import { PrefetchedEntries } from './prefetched-entries.ts'
import { Progress, type FetchRound, isOutOfReach } from './progress.ts'

/** What a feed needs of its topic. */
export interface FeedHost extends ListenersHost, TargetsHost {
  readonly history: History
  /**
   * The entries that any feed of the topic has prefetched, which its other feeds find in the
   * history.
   */
  readonly everPrefetched: WeakSet<Entry>
  /** Returns the retained entries that match, in their order. */
  entriesOf(pattern: string): readonly Entry[]
  /** Starts a fetch round for the feed soon, unless the feed is in one. */
  schedule(feed: Feed): void
}

/**
 * - `loading`: all entries and new listeners are buffered until the first fetch round has ended.
 * - `live`: each entry passes as it arrives.
 * - `catching-up`: a fetch round is due or running. Only the entries of publishers with a gap are
 *   buffered.
 */
type FeedState = 'loading' | 'live' | 'catching-up'

/**
 * An item of the reorder buffer: a live entry, or an action that keeps its place among them, such
 * as a listener's join.
 */
type Buffered = Entry | (() => void)

/**
 * The order of one pattern's entries. `violations` checks what the comments of the fields promise.
 */
export class Feed {
  readonly pattern: string
  readonly targets: FetchTargets
  readonly listeners: FeedListeners
  /**
   * Whether the feed has had its first fetch round, or was copied. Until then, it has no listener
   * and no watermark.
   */
  #isLoaded = false
  readonly #host: FeedHost
  /**
   * How far the feed has come. Only subjects of the history have watermarks, so `retainBytes`
   * bounds them.
   */
  readonly #watermarks = new Watermarks()
  readonly #progress: Progress
  readonly #prefetched = new PrefetchedEntries()
  /**
   * The time at which the feed opened, as a stamp, or 0 if no feed of the topic had loaded before.
   * A live entry up to this stamp was sent for an earlier feed of the node.
   */
  readonly #openedAt: number
  /**
   * The publishers whose live entries are buffered, because an earlier one is missing. Each fetch
   * round empties the set.
   */
  readonly #gaps = new Set<Pid>()
  /**
   * The buffered items, in the order of arrival, and so by stamp for each publisher. A loaded feed
   * buffers only entries of the publishers in `#gaps`, and nothing at all without a gap.
   */
  #reorderBuffer: Buffered[] = []
  /** The size of the buffered entries. Without the last of them, it is below `retainBytes`. */
  #bufferedBytes = 0

  constructor(host: FeedHost, pattern: string, clock: number, openedAt = 0) {
    this.#openedAt = openedAt
    this.#host = host
    this.pattern = pattern
    this.#progress = new Progress(host.self, host.keepers, clock)
    this.targets = new FetchTargets(host, this.#progress, () => host.schedule(this))
    this.listeners = new FeedListeners(host, this.#watermarks, this.#prefetched)
  }

  get state(): FeedState {
    if (!this.#isLoaded) return 'loading'
    return this.needsFetchRound || this.targets.isInFetchRound ? 'catching-up' : 'live'
  }

  get needsFetchRound(): boolean {
    return !this.#isLoaded || this.targets.wanted.size + this.#gaps.size > 0
  }

  /** The retained entries that have come live, and wait for a fetch round. */
  get bufferedEntries(): Entry[] {
    return entriesAmong(this.#reorderBuffer).filter(({ stamp }) => stamp > 0)
  }

  get hasPrefetched(): boolean {
    return !this.#prefetched.isEmpty
  }

  /**
   * Returns whether the feed needs no fetch from a keeper, because all that it lacks will come
   * live.
   */
  hasAllOf(pid: Pid): boolean {
    return (
      !this.#isBuffering(pid) && !this.targets.awaits(pid) && !this.targets.repairsOnLeave.has(pid)
    )
  }

  /**
   * Loads without a fetch round, by copying the matching part of a loaded feed that covers this
   * one.
   */
  copyFrom(wider: Feed): void {
    const tokens = this.pattern.split('.')
    this.#isLoaded = true
    this.#watermarks.copyFrom(wider.#watermarks, this.#host.history.subjects(this.pattern))
    this.#progress.copyFrom(wider.#progress)
    const buffered = entriesAmong(wider.#reorderBuffer).filter(({ subject }) =>
      covers(tokens, subject),
    )
    this.#reorderBuffer = buffered
    this.#bufferedBytes = buffered.reduce((sum, entry) => sum + sizeOf(entry), 0)
    this.#prefetched.copyFrom(wider.#prefetched, ({ subject }) => covers(tokens, subject))
    for (const pid of wider.#gaps) this.#gaps.add(pid)
    this.targets.copyFrom(wider.targets)
  }

  /**
   * Adds a listener, which begins with a replay. While the feed is loading, the join is buffered
   * among the live entries, so that the listener gets the later ones live.
   *
   * @param isActive returns false once the listener has left
   * @param wasBuffered whether the join was buffered. Its replay then leaves out what other feeds
   * have
   *   prefetched, which the listener would otherwise skip when it comes live
   */
  join(listener: Listener, isActive: () => boolean, wasBuffered = false): void {
    if (!this.#isLoaded)
      return void this.#reorderBuffer.push(() => this.join(listener, isActive, true))
    if (!isActive()) return
    const { everPrefetched } = this.#host
    const entries = this.#host.entriesOf(this.pattern)
    for (const entry of entries)
      if (!wasBuffered && everPrefetched.has(entry) && entry.stamp > this.#watermarks.of(entry))
        this.#prefetched.add(entry, false)
    this.listeners.add(listener, entries, isActive)
  }

  /** Passes a live entry, or buffers it if an earlier one of its publisher is missing. */
  receive(entry: Entry): void {
    const { pid, incarnation, previous, stamp } = entry
    const { fetched } = this.#progress
    this.#prefetched.noteLive(entry)
    if (pid === this.#host.self.pid) fetched.set(incarnation, stamp)
    const known = Math.max(this.#watermarks.of(entry), fetched.get(incarnation) ?? 0)
    if (previous > known && this.#isLoaded) {
      this.#gaps.add(pid)
      this.targets.want(pid)
    }
    if (!this.#isBuffering(pid)) this.#pass(entry, false)
    else if (this.#bufferedBytes < this.#host.retention.bytes) {
      this.#reorderBuffer.push(entry)
      this.#bufferedBytes += sizeOf(entry)
    } else this.interrupted({ pid, reason: 'dropped', count: 1 })
  }

  /**
   * Reports a gap in a publisher's live entries to the listeners, and buffers its later ones for a
   * fetch round.
   */
  interrupted(gap: Missed): void {
    const { pid } = gap
    const report = (): void => this.listeners.report(gap)
    // An overflow of the reorder buffer is reported only once, or its reports would fill memory
    // instead.
    const isRepeated =
      this.#bufferedBytes >= this.#host.retention.bytes && this.targets.wanted.has(pid)
    if (!this.#isBuffering(pid)) report()
    else if (!isRepeated) this.#reorderBuffer.push(report)
    this.#gaps.add(pid)
    this.targets.interrupted(gap)
  }

  /**
   * Returns one entry of each publisher whose prefetched entries may never come live, for a
   * recheck.
   */
  possiblyLostEntries(): Entry[] {
    const { keepers } = this.#host
    this.#prunePrefetched((entry) => entry.stamp > this.#watermarks.of(entry))
    const publishers = new Map<Incarnation, Entry>()
    for (const [entry, isSent] of this.#prefetched.entries)
      if (!isSent || !keepers.has(entry.pid)) publishers.set(entry.incarnation, entry)
    return [...publishers.values()]
  }

  forgetSubject(subject: string): void {
    this.#watermarks.forget(subject)
    this.#prefetched.kept?.forget(subject)
  }

  /**
   * Ends a fetch round: passes the fetched and the buffered entries in order, and prefetches those
   * that are under way.
   *
   * @returns whether other keepers may lack some of these entries, so that this node must announce
   *   them
   */
  finish(fetchRound: FetchRound): boolean {
    const isFirst = !this.#isLoaded
    const { bufferedEntries } = this
    const buffered = this.#drainReorderBuffer()
    const progress = this.#progress
    const informed = new Set(progress.fetched.keys())
    const limits = progress.limitsOf(fetchRound, bufferedEntries, this.#prefetched.entries.keys())
    const isPrefetched = ({ incarnation, stamp }: Entry): boolean =>
      stamp > (limits.get(incarnation) ?? stamp)
    for (const entry of fetchRound.entries)
      if (isPrefetched(entry)) this.#host.everPrefetched.add(entry)
    const live = isFirst ? this.#skipBacklogs(bufferedEntries, limits) : bufferedEntries
    progress.advance(fetchRound, bufferedEntries)
    const fetched = fetchRound.entries.filter((entry) => !progress.comesLive(entry))
    progress.limitTo(limits)
    const due = fetched.filter((entry) => !isPrefetched(entry))
    const hasPassed = this.#passInOrder(fetchRound, new Backfill(due, live), buffered, isFirst)
    const hasNewEntries = this.#keepPrefetched(fetched.filter(isPrefetched), informed) || hasPassed
    const isUnderWay = (entry: Entry): boolean => isPrefetched(entry) || progress.comesLive(entry)
    for (const pid of this.#prefetched.lostPublishers(fetchRound.entries, isUnderWay))
      this.listeners.report({ pid, reason: 'lost' })
    this.#prunePrefetched(isUnderWay)
    // What a first fetch round brings needs no announcement, because others can fetch it from the
    // same keepers, unless one of those has left.
    const hasLostSource = [...fetchRound.asked].some((pid) => !this.#host.keepers.has(pid))
    if (hasNewEntries && (!isFirst || hasLostSource)) return true
    return bufferedEntries.some((entry) => this.#isOrphan(fetchRound, entry))
  }

  /** For tests: names each invariant of the fields that does not hold. */
  *violations(fetchRound: FetchRoundState): Iterable<string> {
    const { history, retention } = this.#host
    const [buffered, withWatermark] = [entriesAmong(this.#reorderBuffer), this.#watermarks.subjects]
    const sizes = buffered.map(sizeOf)
    const stamps = new Map<Incarnation, number>()
    yield* this.targets.violations(fetchRound)
    yield* this.listeners.violations(this.#isLoaded)
    if (fetchRound === 'none' && this.#isLoaded && this.needsFetchRound)
      yield 'its round is not due'
    if (!this.#isLoaded && withWatermark.length > 0) yield 'it passes while loading'
    if (!withWatermark.every((subject) => history.has(subject))) yield 'a mark has no subject'
    if (this.#isLoaded && this.#gaps.size === 0 && this.#reorderBuffer.length > 0)
      yield 'it holds a step'
    if (sizes.reduce((sum, size) => sum + size, 0) !== this.#bufferedBytes)
      yield 'it miscounts bytes'
    if (this.#bufferedBytes - (sizes.at(-1) ?? 0) >= retention.bytes) yield 'it holds too much'
    for (const { pid, incarnation, stamp } of buffered) {
      if (!this.#isBuffering(pid)) yield 'it holds an entry without a gap'
      if (stamp > 0 && stamp <= (stamps.get(incarnation) ?? 0)) yield 'it holds out of order'
      if (stamp > 0) stamps.set(incarnation, stamp)
    }
  }

  #isBuffering(pid: Pid): boolean {
    return !this.#isLoaded || this.#gaps.has(pid)
  }

  /** Stops buffering live entries, at the end of a fetch round. @returns what was in the buffer */
  #drainReorderBuffer(): Buffered[] {
    this.#isLoaded = true
    this.targets.end()
    this.#gaps.clear()
    this.#bufferedBytes = 0
    return this.#reorderBuffer.splice(0)
  }

  /**
   * Lets a first fetch round pass the entries that are still under way, so that the first replay
   * does not wait for a publisher's queue. It does so by deleting their `limits`. A publisher keeps
   * its limit only if its first buffered entry is later than the feed's opening, since the
   * listeners then get all the rest live.
   *
   * @returns the buffered entries, without those that the replay supersedes
   */
  #skipBacklogs(buffered: readonly Entry[], limits: Map<Incarnation, number>): Entry[] {
    const firsts = new Map(buffered.toReversed().map((entry) => [entry.incarnation, entry]))
    const superseded = new Set<Incarnation>()
    for (const incarnation of limits.keys()) {
      const first = firsts.get(incarnation)
      if (first === undefined || first.stamp <= this.#openedAt) limits.delete(incarnation)
      // Buffered entries are superseded only if an earlier feed has asked for them. Stamps cannot
      // prove that, since clocks differ, so the history must also have their subject.
      if (first && !limits.has(incarnation) && this.#host.history.has(first.subject))
        superseded.add(incarnation)
    }
    return buffered.filter(({ incarnation }) => !superseded.has(incarnation))
  }

  /**
   * Adds prefetched entries to the history, and so to maps, while the running listeners go on
   * waiting for them.
   *
   * @param informed the publishers that have answered in an earlier fetch round, and so knew the
   * pattern
   * @returns whether a subject has a new last entry
   */
  #keepPrefetched(entries: readonly Entry[], informed: ReadonlySet<Incarnation>): boolean {
    const { history } = this.#host
    let hasNewEntries = false
    for (const entry of entries) {
      if (entry.stamp <= this.#watermarks.of(entry)) continue
      const last = history.last(entry.subject)
      if (!this.#isOutdated(entry)) history.add(entry)
      hasNewEntries ||= history.last(entry.subject) !== last
      this.#prefetched.add(entry, informed.has(entry.incarnation))
    }
    return hasNewEntries
  }

  /**
   * Forgets the prefetched entries that are no longer under way. When none is left, new listeners
   * stop skipping what their replay has covered.
   */
  #prunePrefetched(isUnderWay: (entry: Entry) => boolean): void {
    this.#prefetched.keepOnly(isUnderWay)
    if (this.#prefetched.isEmpty) this.listeners.endSkips()
  }

  /**
   * Returns whether an entry was prefetched and its subject has gone since, which adding it would
   * undo.
   */
  #isOutdated(entry: Entry): boolean {
    return this.#isOvertaken(entry) && !this.#host.history.has(entry.subject)
  }

  /** Returns whether this entry was prefetched, or a later one of its publisher and subject. */
  #isOvertaken(entry: Entry): boolean {
    return entry.stamp <= (this.#prefetched.kept?.of(entry) ?? 0)
  }

  /**
   * Passes the fetched entries and the items of the reorder buffer, each in its place.
   *
   * @returns whether the fetch round has brought an entry that had not passed before
   */
  #passInOrder(
    fetchRound: FetchRound,
    backfill: Backfill,
    buffered: Buffered[],
    isFirst: boolean,
  ): boolean {
    let hasNewEntries = false
    const pass = (entries: Iterable<Entry>, isReplayed: boolean): void => {
      for (const entry of entries) if (this.#pass(entry, isReplayed)) hasNewEntries = true
    }
    pass(backfill.earlier, true)
    for (const step of buffered) {
      if (typeof step === 'function') step()
      else {
        // The fetched entries between buffered ones count as replayed, except in the first fetch
        // round. There they were published after the listeners had subscribed.
        pass(backfill.takeBefore(step), !isFirst)
        // An entry of a publisher that is out of reach passes at once, as replayed, because other
        // nodes may already have supplied later ones.
        if (step.stamp > 0 && isOutOfReach(fetchRound, step)) pass([step], true)
        else this.receive(step)
      }
    }
    pass(backfill.remaining(), !isFirst)
    return hasNewEntries
  }

  /** Returns whether other nodes cannot fetch an entry from its publisher. */
  #isOrphan(fetchRound: FetchRound, entry: Entry): boolean {
    const { keepers, self } = this.#host
    if (entry.pid === self.pid) return false
    return isOutOfReach(fetchRound, entry) || keepers.get(entry.pid) !== entry.incarnation
  }

  /**
   * Adds an entry to the history and emits it, unless it has passed before. @returns whether it was
   * new
   */
  #pass(entry: Entry, isReplayed: boolean): boolean {
    const host = this.#host
    const { pid, incarnation, subject, stamp, previous } = entry
    if (stamp === 0) {
      this.listeners.emit(entry, isReplayed)
      return true
    }
    const watermark = this.#watermarks.of(entry)
    if (stamp <= watermark) {
      // The history still takes an old entry, which it may lack, unless its subject was evicted.
      if (host.history.has(subject)) host.history.add(entry)
      return false
    }
    const isNewPublisher = this.#watermarks.set(entry)
    const isCurrent = host.retention.count > 1 || this.#watermarks.setLatest(entry)
    // An entry of this node is not added again: the history got it when it was published, and may
    // have evicted it since.
    if (incarnation !== host.self.incarnation && !this.#isOutdated(entry)) host.history.add(entry)
    const oldest = host.history.first(subject)
    if (oldest === undefined) this.#watermarks.forget(subject)
    else if (isNewPublisher) this.#watermarks.retire(oldest, this.#progress.running)
    const isGap = previous > (watermark || (this.#progress.began?.get(incarnation) ?? 0))
    if (isGap) this.listeners.report({ pid, reason: 'lost' })
    const priority = this.#isOvertaken(entry) ? 'overtaken' : undefined
    if (isCurrent && !entry.isTombstone) this.listeners.emit(entry, isReplayed, priority)
    return true
  }
}

function entriesAmong(buffered: readonly Buffered[]): Entry[] {
  return buffered.filter((step) => typeof step !== 'function')
}

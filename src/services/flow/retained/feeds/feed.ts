/**
 * A *feed* merges the fetched and the live entries of one pattern into one sequence, for all
 * listeners of that pattern. Live entries are those that come straight from their publisher's
 * queue.
 *
 * Live entries can have gaps: a publisher's queue may overflow, and a new feed has missed all
 * earlier entries. A fetch fills a gap, but it takes time, and its answer overlaps with what
 * arrives live meanwhile. Emitting both on arrival would duplicate and reorder entries. So after a
 * gap, the feed keeps that publisher's live entries in a *reorder buffer*, until a fetch round
 * inserts the missing ones. To *pass* an entry is to add it to the history and emit it, unless the
 * feed's watermarks (the last timestamps passed) show that it is a duplicate.
 *
 *     loading ── first fetch round, or copy ──▶ live ── gap, or new entries ──▶ catching-up
 *                of a wider feed                 ▲─────────── fetch round ───────────┘
 *
 * While a publisher is unreachable, its order is preserved only within each subject. With
 * `retain: 1`, a message older than one already emitted is skipped.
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

/** What a `Feed` needs from its retained topic. */
export interface FeedHost extends ListenersHost, TargetsHost {
  readonly history: History
  /**
   * The entries that any feed of the topic has fetched ahead of their live delivery. The topic's
   * other feeds see them in the shared history.
   */
  readonly everPrefetched: WeakSet<Entry>
  /** Returns the retained entries that match a pattern, in timestamp order. */
  entriesOf(pattern: string): readonly Entry[]
  /** Schedules a fetch round for the feed, unless it is already in one. */
  schedule(feed: Feed): void
}

/**
 * The state of a feed:
 *
 * - `loading`: all entries and new listeners are buffered until the first fetch round has ended.
 * - `live`: each entry is emitted as it arrives.
 * - `catching-up`: a fetch round is due or running. Only the entries of publishers with a gap are
 *   buffered.
 */
type FeedState = 'loading' | 'live' | 'catching-up'

/**
 * An item in the reorder buffer: a live entry, or an action that must run in order with the
 * entries, such as adding a listener.
 */
type Buffered = Entry | (() => void)

/**
 * Orders and deduplicates the entries of one pattern. `violations` checks the invariants that the
 * field comments state.
 */
export class Feed {
  readonly pattern: string
  readonly targets: FetchTargets
  readonly listeners: FeedListeners
  /**
   * Whether the feed has finished its first fetch, or was copied from another feed. Until then, it
   * has no listeners and no watermarks.
   */
  #isLoaded = false
  readonly #host: FeedHost
  /**
   * The last timestamp emitted for each publisher and subject. Only subjects in the history are
   * tracked, so `retainBytes` bounds the size.
   */
  readonly #watermarks = new Watermarks()
  readonly #progress: Progress
  readonly #prefetched = new PrefetchedEntries()
  /**
   * The timestamp at which this feed opened, or 0 if no feed of the topic had loaded before. Live
   * entries up to this timestamp were sent for an earlier feed on this node.
   */
  readonly #openedAt: number
  /**
   * The publishers whose live entries are being buffered because an earlier entry is missing. Each
   * fetch round clears the set.
   */
  readonly #gaps = new Set<Pid>()
  /**
   * The buffered items in arrival order, which is timestamp order for each publisher. A loaded feed
   * buffers only entries of the publishers in `#gaps`, and nothing if there is no gap.
   */
  #reorderBuffer: Buffered[] = []
  /**
   * The total size of the buffered entries. Only the last entry may take it to `retainBytes` or
   * beyond.
   */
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

  /**
   * The retained entries that arrived from their publishers, and are buffered until a fetch
   * completes.
   */
  get bufferedEntries(): Entry[] {
    return entriesAmong(this.#reorderBuffer).filter(({ stamp }) => stamp > 0)
  }

  get hasPrefetched(): boolean {
    return !this.#prefetched.isEmpty
  }

  /**
   * Returns whether the feed needs no fetch from node `pid`, because everything it still lacks from
   * that node will arrive live.
   */
  hasAllOf(pid: Pid): boolean {
    return (
      !this.#isBuffering(pid) && !this.targets.awaits(pid) && !this.targets.repairsOnLeave.has(pid)
    )
  }

  /**
   * Initializes this feed without fetching, by copying the matching state of a loaded feed with a
   * wider pattern.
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
   * Adds a listener, which first gets a replay of the history. While the feed is loading, the call
   * is buffered among the live entries, so that the listener gets the later ones live.
   * @param isActive returns false once the listener has unsubscribed
   * @param wasBuffered whether this call was buffered. The replay then omits entries that other
   *   feeds fetched ahead of their live delivery, so that the listener gets them live instead of
   *   skipping them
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

  /**
   * Stores and emits a live entry, or buffers it if an earlier entry from its publisher is missing.
   */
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
   * Notifies the listeners of a gap in a publisher's live entries, and buffers that publisher's
   * later entries until a fetch fills the gap.
   */
  interrupted(gap: Missed): void {
    const { pid } = gap
    const report = (): void => this.listeners.report(gap)
    // Report an overflow of the reorder buffer only once, or the buffered reports would themselves
    // fill memory.
    const isRepeated =
      this.#bufferedBytes >= this.#host.retention.bytes && this.targets.wanted.has(pid)
    if (!this.#isBuffering(pid)) report()
    else if (!isRepeated) this.#reorderBuffer.push(report)
    this.#gaps.add(pid)
    this.targets.interrupted(gap)
  }

  /**
   * Returns one entry for each publisher whose entries were fetched early and may never arrive
   * live. The caller then checks on those publishers.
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
   * Ends a fetch round, and emits the fetched and the buffered entries in order. After the first
   * round, fetched entries that are still in transit from their publisher go only to the history.
   * @returns whether other nodes may lack some of these entries, so that this node must announce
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
    // Do not announce what the first fetch brought: other nodes can fetch it from the same sources,
    // unless one of the sources has left.
    const hasLostSource = [...fetchRound.asked].some((pid) => !this.#host.keepers.has(pid))
    if (hasNewEntries && (!isFirst || hasLostSource)) return true
    return bufferedEntries.some((entry) => this.#isOrphan(fetchRound, entry))
  }

  /** For tests: yields a description of each violated invariant. */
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

  /** Stops buffering live entries at the end of a fetch round. @returns the buffer's contents */
  #drainReorderBuffer(): Buffered[] {
    this.#isLoaded = true
    this.targets.end()
    this.#gaps.clear()
    this.#bufferedBytes = 0
    return this.#reorderBuffer.splice(0)
  }

  /**
   * Deletes publishers from `limits`, so that the first fetch also emits entries that are still in
   * transit. The first replay then need not wait for a publisher's queue.
   *
   * A publisher keeps its limit only if its first buffered entry was published after this feed
   * opened, since the listeners then get all the rest live.
   * @returns the buffered entries, except those that the replay supersedes
   */
  #skipBacklogs(buffered: readonly Entry[], limits: Map<Incarnation, number>): Entry[] {
    const firsts = new Map(buffered.toReversed().map((entry) => [entry.incarnation, entry]))
    const superseded = new Set<Incarnation>()
    for (const incarnation of limits.keys()) {
      const first = firsts.get(incarnation)
      if (first === undefined || first.stamp <= this.#openedAt) limits.delete(incarnation)
      // Discard a publisher's buffered entries only if they were sent for an earlier feed.
      // Timestamps alone cannot prove that, because clocks differ, so also require their subject to
      // be in the history.
      if (first && !limits.has(incarnation) && this.#host.history.has(first.subject))
        superseded.add(incarnation)
    }
    return buffered.filter(({ incarnation }) => !superseded.has(incarnation))
  }

  /**
   * Adds fetched entries that are still in transit from their publisher to the history, and so to
   * maps. Existing listeners keep waiting for the live copies.
   * @param informed the publishers that answered an earlier fetch, and so already knew this feed's
   *   pattern
   * @returns whether any subject has a new last entry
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
   * Forgets the fetched entries that are no longer expected to arrive live. Once none is left, new
   * listeners stop filtering out what their replay covered.
   */
  #prunePrefetched(isUnderWay: (entry: Entry) => boolean): void {
    this.#prefetched.keepOnly(isUnderWay)
    if (this.#prefetched.isEmpty) this.listeners.endSkips()
  }

  /**
   * Returns whether an entry was fetched ahead of its live delivery, and its subject has since left
   * the history. Adding the entry again would bring the subject back.
   */
  #isOutdated(entry: Entry): boolean {
    return this.#isOvertaken(entry) && !this.#host.history.has(entry.subject)
  }

  /**
   * Returns whether a fetch has already brought this entry, or a later one with the same publisher
   * and subject, ahead of its live delivery.
   */
  #isOvertaken(entry: Entry): boolean {
    return entry.stamp <= (this.#prefetched.kept?.of(entry) ?? 0)
  }

  /**
   * Processes the fetched entries and the items of the reorder buffer, interleaved in the right
   * order.
   * @returns whether the fetch brought an entry that is new to this feed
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
        // Flag the fetched entries between buffered ones as replayed, except in the first fetch. In
        // that case they were published after the listeners subscribed.
        pass(backfill.takeBefore(step), !isFirst)
        // Emit an unreachable publisher's entry at once, flagged as replayed, because other nodes
        // may already have supplied later entries.
        if (step.stamp > 0 && isOutOfReach(fetchRound, step)) pass([step], true)
        else this.receive(step)
      }
    }
    pass(backfill.remaining(), !isFirst)
    return hasNewEntries
  }

  /**
   * Returns whether an entry's publisher is unreachable or gone, so that other nodes cannot fetch
   * the entry from it.
   */
  #isOrphan(fetchRound: FetchRound, entry: Entry): boolean {
    const { keepers, self } = this.#host
    if (entry.pid === self.pid) return false
    return isOutOfReach(fetchRound, entry) || keepers.get(entry.pid) !== entry.incarnation
  }

  /**
   * Adds an entry to the history and emits it, unless it is a duplicate.
   * @returns whether it was new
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
      // Do not emit an old entry, but still add it to the history, which may lack it. Skip that too
      // if its subject was evicted.
      if (host.history.has(subject)) host.history.add(entry)
      return false
    }
    const isNewPublisher = this.#watermarks.set(entry)
    const isCurrent = host.retention.count > 1 || this.#watermarks.setLatest(entry)
    // Do not add this node's own entries again. They were added when they were published, and may
    // have been evicted since.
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

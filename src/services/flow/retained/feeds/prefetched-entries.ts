/**
 * Tracks *prefetched* entries: those that a fetch has added to the history while their live copies
 * are still in transit from the publisher.
 *
 * A fetch overtakes the queues in which live entries wait. If a feed emitted the fetched entries,
 * existing listeners would have to skip all the queued ones. If the feed ignored them, maps would
 * lag by the whole queue. So these entries go only to the history. The feed remembers them until
 * they arrive live, or until a later fetch shows that they never will.
 */
import type { Incarnation } from '../../../../common/model/envelope.ts'
import type { Pid } from '../../../../common/model/pid.ts'
import type { Entry } from '../history/entry.ts'
import { Watermarks } from './watermarks.ts'

/** The entries that one feed has fetched ahead of their live delivery. */
export class PrefetchedEntries {
  /**
   * Maps each entry to whether its publisher is certain to have sent it live, which is so if the
   * publisher already knew the feed's pattern.
   */
  readonly entries = new Map<Entry, boolean>()
  /**
   * The highest prefetched timestamp for each publisher and subject. The timestamps are kept even
   * if the history drops those entries, until `entries` is empty.
   */
  kept: Watermarks | undefined
  /**
   * Maps each publisher to the last timestamp that arrived live since the first entry was
   * prefetched.
   */
  #arrived = new Map<Incarnation, number>()

  get isEmpty(): boolean {
    return this.entries.size === 0
  }

  add(entry: Entry, isSent: boolean): void {
    if (!this.entries.has(entry)) this.entries.set(entry, isSent)
    this.kept ??= new Watermarks()
    this.kept.set(entry)
  }

  copyFrom(wider: PrefetchedEntries, isCovered: (entry: Entry) => boolean): void {
    for (const [entry, isSent] of wider.entries) if (isCovered(entry)) this.add(entry, isSent)
    if (!this.isEmpty) this.#arrived = new Map(wider.#arrived)
  }

  noteLive({ incarnation, stamp }: Entry): void {
    if (!this.isEmpty && stamp > 0) this.#arrived.set(incarnation, stamp)
  }

  /**
   * Returns the publishers of prefetched entries that the listeners will never get: entries that
   * have not arrived live, are no longer in transit, and are no longer retained.
   * @param isUnderWay returns whether an entry may still arrive live
   */
  lostPublishers(retained: readonly Entry[], isUnderWay: (entry: Entry) => boolean): Set<Pid> {
    const overdue = [...this.entries.keys()].filter(
      (entry) => entry.stamp > (this.#arrived.get(entry.incarnation) ?? 0) && !isUnderWay(entry),
    )
    if (overdue.length === 0) return new Set()
    // Skip subjects that are still retained, because their next entry will reveal the gap.
    const subjects = new Set(retained.map(({ subject }) => subject))
    const lost = overdue.filter(
      ({ subject, isTombstone }) => !isTombstone && !subjects.has(subject),
    )
    return new Set(lost.map(({ pid }) => pid))
  }

  get watermarks(): Watermarks {
    const watermarks = new Watermarks()
    for (const entry of this.entries.keys()) {
      watermarks.set(entry)
      watermarks.setLatest(entry)
    }
    return watermarks
  }

  keepOnly(isUnderWay: (entry: Entry) => boolean): void {
    for (const entry of this.entries.keys()) if (!isUnderWay(entry)) this.entries.delete(entry)
    if (!this.isEmpty) return
    this.#arrived.clear()
    this.kept = undefined
  }
}

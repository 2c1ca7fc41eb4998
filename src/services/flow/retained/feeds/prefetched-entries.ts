/**
 * The entries that a fetch has brought to the history while they are still on their way live.
 *
 * A fetch passes the queues in which a publisher's live entries wait. If a feed emitted what it
 * brings, running listeners would have to skip all those. If the feed ignored it, maps would lag by
 * the whole queue. So these entries go to the history alone, and the feed remembers them until they
 * have come live, or a later fetch round finds that they will not.
 */
import type { Incarnation } from '../../../../common/model/envelope.ts'
import type { Pid } from '../../../../common/model/pid.ts'
import type { Entry } from '../history/entry.ts'
import { Watermarks } from './watermarks.ts'

/** The prefetched entries of one feed. */
export class PrefetchedEntries {
  /**
   * Maps each entry to whether it was surely sent, because its publisher knew the feed's pattern.
   */
  readonly entries = new Map<Entry, boolean>()
  /**
   * The highest prefetched stamps. They remain if the history drops the entries, until nothing is
   * prefetched.
   */
  kept: Watermarks | undefined
  /** By publisher, the last stamp that has come live since the first entry was prefetched. */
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
   * Returns the publishers whose prefetched entries are lost to the listeners: they have not come
   * live, will not come, and are no longer retained.
   *
   * @param isUnderWay whether an entry may still come live
   */
  lostPublishers(retained: readonly Entry[], isUnderWay: (entry: Entry) => boolean): Set<Pid> {
    const overdue = [...this.entries.keys()].filter(
      (entry) => entry.stamp > (this.#arrived.get(entry.incarnation) ?? 0) && !isUnderWay(entry),
    )
    if (overdue.length === 0) return new Set()
    // A subject that is still retained needs no report here, because its next entry reveals the
    // gap.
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

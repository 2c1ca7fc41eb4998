/** The entries that a fetch has brought to the history while they are still on their way live. */
import type { Incarnation } from '../../../../common/model/envelope.ts'
import type { Pid } from '../../../../common/model/pid.ts'
import type { Entry } from '../history/entry.ts'
import { Marks } from './marks.ts'

/** Running listeners wait for these entries. A new listener has them replayed, and skips up to them. */
export class PrefetchedEntries {
  /** With each, whether its publisher surely knew the feed's pattern, and so has sent it. */
  readonly entries = new Map<Entry, boolean>()
  /** How far the history has come by these entries, even if it has dropped them since. */
  kept: Marks | undefined
  /** By publisher, the last stamp that has come live since there are entries. */
  #arrived = new Map<Incarnation, number>()

  get isEmpty(): boolean {
    return this.entries.size === 0
  }

  add(entry: Entry, isSent: boolean): void {
    if (!this.entries.has(entry)) this.entries.set(entry, isSent)
    this.kept ??= new Marks()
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
   * Returns the publishers of the entries that have neither come live, nor are still retained.
   *
   * @param isUnderWay whether an entry may still come live
   */
  lostPublishers(retained: readonly Entry[], isUnderWay: (entry: Entry) => boolean): Set<Pid> {
    const overdue = [...this.entries.keys()].filter(
      (entry) => entry.stamp > (this.#arrived.get(entry.incarnation) ?? 0) && !isUnderWay(entry),
    )
    if (overdue.length === 0) return new Set()
    // A later entry of the subject reveals the gap by itself.
    const subjects = new Set(retained.map(({ subject }) => subject))
    const lost = overdue.filter(({ subject, isClearing }) => !isClearing && !subjects.has(subject))
    return new Set(lost.map(({ pid }) => pid))
  }

  get marks(): Marks {
    const marks = new Marks()
    for (const entry of this.entries.keys()) {
      marks.set(entry)
      marks.setLatest(entry)
    }
    return marks
  }

  keepOnly(isUnderWay: (entry: Entry) => boolean): void {
    for (const entry of this.entries.keys()) if (!isUnderWay(entry)) this.entries.delete(entry)
    if (!this.isEmpty) return
    this.#arrived.clear()
    this.kept = undefined
  }
}

/** The entries that a fetch has brought to the history while they are still on their way live. */
import type { Listener } from '../topics/topic-carrier.ts'
import type { Entry } from './entry.ts'
import { Marks } from './marks.ts'

/** The entries that any feed has fetched ahead. The other feeds of its topic meet them in the history. */
export const FETCHED_AHEAD = new WeakSet<Entry>()

/** Running listeners wait for these entries. A new listener has them replayed, and skips up to them. */
export class EntriesAhead {
  /** With each, whether its publisher surely knew the feed's pattern, and so has sent it. */
  readonly entries = new Map<Entry, boolean>()
  /** By listener, the entries that were ahead when it joined. Empty without entries. */
  readonly skips = new Map<Listener, Marks>()
  /** How far the history has come by these entries, even if it has dropped them since. */
  kept: Marks | undefined

  add(entry: Entry, isSent: boolean): void {
    if (!this.entries.has(entry)) this.entries.set(entry, isSent)
    this.kept ??= new Marks()
    this.kept.set(entry)
  }

  get marks(): Marks {
    const marks = new Marks()
    for (const entry of this.entries.keys()) {
      marks.set(entry)
      marks.setLatest(entry)
    }
    return marks
  }

  /** Returns whether an entry would take a listener back behind its replay. */
  isStale(entry: Entry, listener: Listener, isOnlyLatest: boolean): boolean {
    const marks = this.skips.get(listener)
    if (marks === undefined) return false
    return entry.stamp <= marks.of(entry) || (isOnlyLatest && !marks.isLatest(entry))
  }

  keepOnly(isAhead: (entry: Entry) => boolean): void {
    for (const entry of this.entries.keys()) if (!isAhead(entry)) this.entries.delete(entry)
    if (this.entries.size > 0) return
    this.skips.clear()
    this.kept = undefined
  }
}

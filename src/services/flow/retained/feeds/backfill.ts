/** Interleaves fetched entries with the live entries that were buffered during the fetch. */
import type { Incarnation } from '../../../../common/model/envelope.ts'
import type { Entry } from '../history/entry.ts'

/**
 * Groups fetched entries by their place relative to the buffered live entries. Suppose that a
 * publisher's timestamps 3 and 6 are buffered, and 1 to 7 were fetched. Then 1 and 2 are in
 * `earlier`, `takeBefore` yields 3 to 5 for entry 6, and `remaining` returns 6 and 7.
 */
export class Backfill {
  /** The fetched entries that precede all buffered entries of their publisher. */
  readonly earlier: Entry[] = []
  /**
   * Maps each publisher to the timestamp of its first buffered entry, and to its fetched entries
   * from that timestamp on, newest first.
   */
  readonly #overlaps = new Map<Incarnation, { readonly from: number; readonly entries: Entry[] }>()

  constructor(fetched: readonly Entry[], buffered: readonly Entry[]) {
    for (const { incarnation, stamp } of buffered) {
      if (!this.#overlaps.has(incarnation))
        this.#overlaps.set(incarnation, { from: stamp, entries: [] })
    }
    for (const entry of fetched) {
      const overlap = this.#overlaps.get(entry.incarnation)
      if (overlap === undefined || entry.stamp < overlap.from) this.earlier.push(entry)
      else overlap.entries.push(entry)
    }
    for (const { entries } of this.#overlaps.values()) entries.reverse()
  }

  /** Removes and yields the fetched entries that fill the gap before a buffered entry. */
  *takeBefore({ incarnation, stamp }: Entry): Iterable<Entry> {
    const entries = this.#overlaps.get(incarnation)?.entries ?? []
    while ((entries.at(-1)?.stamp ?? Infinity) < stamp) yield entries.pop() as Entry
  }

  remaining(): Entry[] {
    return [...this.#overlaps.values()].flatMap(({ entries }) => entries.toReversed())
  }
}

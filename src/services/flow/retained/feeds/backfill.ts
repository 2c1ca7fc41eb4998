/**
 * Places the entries that a fetch round has brought around the live entries that were buffered
 * meanwhile.
 */
import type { Incarnation } from '../../../../common/model/envelope.ts'
import type { Entry } from '../history/entry.ts'

/**
 * Sorts fetched entries by where they go. If a publisher's stamps 3 and 6 are buffered and 1 to 7
 * were fetched, then 1 and 2 come `earlier`, 3 to 5 are taken before 6, and 6 and 7 are
 * `remaining`.
 */
export class Backfill {
  /** The fetched entries that precede all buffered entries of their publisher. */
  readonly earlier: Entry[] = []
  /**
   * By publisher, the stamp of its first buffered entry, and its fetched entries from there on, the
   * latest first.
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

  /** Takes the fetched entries that fill the gap in front of a buffered entry. */
  *takeBefore({ incarnation, stamp }: Entry): Iterable<Entry> {
    const entries = this.#overlaps.get(incarnation)?.entries ?? []
    while ((entries.at(-1)?.stamp ?? Infinity) < stamp) yield entries.pop() as Entry
  }

  remaining(): Entry[] {
    return [...this.#overlaps.values()].flatMap(({ entries }) => entries.toReversed())
  }
}

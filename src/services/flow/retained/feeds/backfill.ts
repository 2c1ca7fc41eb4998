/** Places the entries that a round has fetched around the live entries that were held meanwhile. */
import type { Incarnation } from '../../../../common/model/envelope.ts'
import type { Entry } from '../history/entry.ts'

/** With 3 and 6 held and 1 to 7 fetched, 1 and 2 are `earlier`, and the others fill in or remain. */
export class Backfill {
  /** The fetched entries that precede all held entries of their publisher. */
  readonly earlier: Entry[] = []
  /** By publisher, its first held stamp, and the fetched entries from there on, descending. */
  readonly #overlaps = new Map<Incarnation, { readonly from: number; readonly entries: Entry[] }>()

  constructor(fetched: readonly Entry[], held: readonly Entry[]) {
    for (const { incarnation, stamp } of held) {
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

  /** Takes the fetched entries that fill the gap in front of a held entry. */
  *takeBefore({ incarnation, stamp }: Entry): Iterable<Entry> {
    const entries = this.#overlaps.get(incarnation)?.entries ?? []
    while ((entries.at(-1)?.stamp ?? Infinity) < stamp) yield entries.pop() as Entry
  }

  remaining(): Entry[] {
    return [...this.#overlaps.values()].flatMap(({ entries }) => entries.toReversed())
  }
}

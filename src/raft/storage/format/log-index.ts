/** Where the entries of a log are on the disk: one place for some 64 KiB, not one per entry. */
import type { EntryBlock, Index } from '../../consensus/raft/raft-log.ts'

/** Where a record begins. */
export interface RecordPlace {
  /** The number of the segment, from 0 on. */
  readonly segment: number
  readonly offset: number
}

/**
 * The entries from `first` on, up to the next region, are in the records from `place` on. These
 * records may also have later entries, which were truncated: the next region has their successors.
 */
export interface LogRegion {
  readonly first: Index
  readonly place: RecordPlace
}

const REGION_BYTES = 65_536

/** The regions of a log: their first entries and their places both grow. */
export class LogIndex {
  /** Counts the truncations: a read during one may have missed what it looked for. */
  truncations = 0
  readonly #regions: LogRegion[] = []

  /** Notes a record that is on the disk. */
  add(place: RecordPlace, truncateFrom: Index | undefined, blocks: readonly EntryBlock[]): void {
    const regions = this.#regions
    if (truncateFrom !== undefined) {
      while ((regions.at(-1)?.first ?? 0) >= truncateFrom) regions.pop()
      regions.push({ first: truncateFrom, place })
      this.truncations++
      return
    }
    const first = blocks[0]?.first
    if (first === undefined) return
    const latest = regions.at(-1)?.place
    const isNear = latest?.segment === place.segment && place.offset - latest.offset < REGION_BYTES
    if (!isNear) regions.push({ first, place })
  }

  /** Forgets all regions: the log begins anew behind a snapshot. */
  clear(): void {
    this.#regions.length = 0
    this.truncations++
  }

  /**
   * Forgets the regions before the one that has the entry behind `index`.
   *
   * @returns the first segment that is needed; undefined where nothing is known of the entries
   */
  compactTo(index: Index): number | undefined {
    this.#regions.splice(0, Math.max(0, this.find(index + 1)))
    return this.#regions[0]?.place.segment
  }

  /** Returns the number of the region that has an entry, or -1. */
  find(index: Index): number {
    let [low, high] = [0, this.#regions.length]
    while (low < high) {
      const middle = (low + high) >> 1
      if ((this.#regions[middle]?.first ?? Infinity) <= index) low = middle + 1
      else high = middle
    }
    return low - 1
  }

  at(number: number): LogRegion | undefined {
    return this.#regions[number]
  }
}

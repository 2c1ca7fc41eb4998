/** A sparse index from log entries to their place on disk, with about one position per 64 KiB. */
import type { EntryBlock, Index } from '../../consensus/raft/raft-log.ts'

/** Where a record begins. */
export interface RecordPlace {
  /** The number of the segment file, from 0. */
  readonly segment: number
  readonly offset: number
}

/**
 * A range of entries, from `first` up to the next region, whose records begin at `place`. Those
 * records may also hold later entries that were truncated; their replacements are in later regions.
 */
export interface LogRegion {
  readonly first: Index
  readonly place: RecordPlace
}

const REGION_BYTES = 65_536

/** The regions of a log, sorted by their first entry, which is also their order on the disk. */
export class LogIndex {
  /**
   * How often the log was truncated or the index cleared. A read that overlaps such a change may
   * miss its entry, and must be retried.
   */
  truncations = 0
  readonly #regions: LogRegion[] = []

  /** Indexes a record that is on the disk. */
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

  /** Forgets all regions, as when a snapshot has replaced all entries. */
  clear(): void {
    this.#regions.length = 0
    this.truncations++
  }

  /**
   * Forgets the regions before the one that holds the entry after `index`.
   * @returns the first segment that is still needed; undefined if no region is left
   */
  compactTo(index: Index): number | undefined {
    this.#regions.splice(0, Math.max(0, this.find(index + 1)))
    return this.#regions[0]?.place.segment
  }

  /** Returns the number of the region that holds an entry, or -1. */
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

/**
 * A pin keeps the entries of one revision readable while a client lists them page by page. That
 * keeps replaced entries in memory, so the number and age of pins are limited.
 */
import { ClusterError } from '../../../common/model/cluster-error.ts'
import type { Revision } from '../state/store-command.ts'
import type { SortedEntries } from '../state/entry-list.ts'
import type { StoreRecord } from '../state/store-record.ts'
import type { StoreState } from '../state/store-state.ts'

const PINS_MAX = 16
const AGE_MS_MAX = 600_000
const IDLE_MS_MAX = 30_000
/** The idle time after which a pin is evicted if another listing needs its slot. */
const YIELD_MS = 5_000

interface Pin {
  readonly entries: SortedEntries<StoreRecord>
  listings: number
  /** When the latest listing of this revision began. */
  pinnedMs: number
  usedMs: number
}

/** The pinned revisions of one replica. Listings of the same revision share a pin. */
export class Pins {
  readonly #pins = new Map<Revision, Pin>()

  /**
   * Pins the current revision for one listing. Returns false if that would exceed the limit of
   * pins.
   */
  add({ revision, sorted }: StoreState, nowMs: number): boolean {
    const pin = this.#pins.get(revision)
    if (pin === undefined && this.#pins.size >= PINS_MAX) {
      this.sweep(nowMs, YIELD_MS)
      if (this.#pins.size >= PINS_MAX) return false
    }
    const { entries = sorted.pin(), listings = 0 } = pin ?? {}
    this.#pins.set(revision, { entries, listings: listings + 1, pinnedMs: nowMs, usedMs: nowMs })
    return true
  }

  /** @throws ClusterError `REVISION_COMPACTED` */
  use(revision: Revision, nowMs: number): SortedEntries<StoreRecord> {
    const pin = this.#pins.get(revision)
    if (pin === undefined) {
      throw new ClusterError('REVISION_COMPACTED', `revision ${revision} is no longer pinned`)
    }
    pin.usedMs = nowMs
    return pin.entries
  }

  /** Releases the pin for a listing that has read its last page. */
  release(revision: Revision): void {
    const pin = this.#pins.get(revision)
    if (pin !== undefined && --pin.listings === 0) this.#pins.delete(revision)
  }

  /** Drops the pins that are too old, or have been idle for `idleMs`. */
  sweep(nowMs: number, idleMs: number = IDLE_MS_MAX): void {
    for (const [revision, { pinnedMs, usedMs }] of this.#pins) {
      if (nowMs - usedMs >= idleMs || nowMs - pinnedMs >= AGE_MS_MAX) this.#pins.delete(revision)
    }
  }
}

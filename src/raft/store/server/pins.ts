/** Revisions that clients are listing. A pin keeps replaced entries alive, so pins are bounded. */
import { ClusterError } from '../../../common/model/cluster-error.ts'
import type { Revision } from '../state/store-command.ts'
import type { SortedEntries } from '../state/entry-list.ts'
import type { StoreRecord } from '../state/store-record.ts'
import type { StoreState } from '../state/store-state.ts'

const PINS_MAX = 16
const AGE_MS_MAX = 600_000
const IDLE_MS_MAX = 30_000
/** The idle time after which a pin yields to a listing that waits for one. */
const YIELD_MS = 5_000

interface Pin {
  readonly entries: SortedEntries<StoreRecord>
  listings: number
  /** When its latest listing began. */
  pinnedMs: number
  usedMs: number
}

/** The pins of one replica. Listings of the same revision share one. */
export class Pins {
  readonly #pins = new Map<Revision, Pin>()

  /** Pins the present revision for one listing. Returns false if all pins are in use. */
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

  /** One listing has read its last page. */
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

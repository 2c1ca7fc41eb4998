/**
 * Warns before a store outgrows the heap. All replicas hold the same data, so they would crash
 * together.
 */
import type { Warn } from '../client/shared/store-access.ts'
import type { StoreState } from '../state/store-state.ts'

/**
 * The fraction of the heap at which to warn. A replica holds two states while it loads the leader's
 * snapshot. In `bench -- store-memory --loading`, it runs out of memory once the store takes about
 * a third of the heap. The warning comes at less than half of that size.
 */
const WARNING_SHARE = 0.15

const FEWER_ENTRIES = 'delete keys and lower maxStoreBytes'
const FEWER_LEASES =
  'hold fewer locks and leases, keep fewer keys with ttlMs, and write them less often'

/** Compares the size of a store with the process's heap limit. */
export class HeapWatch {
  readonly #limitBytes: number | undefined
  readonly #warn: Warn
  #hasWarned = false

  /** @param limitBytes the heap limit, or undefined to disable the check, as in a simulation */
  constructor(limitBytes: number | undefined, warn: Warn) {
    this.#limitBytes = limitBytes
    this.#warn = warn
  }

  shareOf({ heapBytes }: StoreState): number | undefined {
    return this.#limitBytes && heapBytes / this.#limitBytes
  }

  /**
   * Warns once if the store is too large. Runs after every command, because it is cheap and a heap
   * can fill up within seconds.
   */
  check(state: StoreState): void {
    if (this.#hasWarned || (this.shareOf(state) ?? 0) < WARNING_SHARE) return
    this.#hasWarned = true
    const limitMib = Math.round((this.#limitBytes ?? 0) / 1_048_576)
    const isOfLeases = state.leaseHeapBytes > state.heapBytes / 2
    const cause = isOfLeases ? `${state.leases.size} leases and its entries` : 'entries'
    this.#warn(
      `its ${cause} take ${100 * WARNING_SHARE}% of a heap of ${limitMib} MiB, and at twice that ` +
        'size its replicas can run out of memory: give each of them more memory and a larger ' +
        `--max-old-space-size, or ${isOfLeases ? FEWER_LEASES : FEWER_ENTRIES}`,
    )
  }
}

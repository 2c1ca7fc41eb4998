/**
 * Tells when a store must stop growing, so that it does not outgrow the heap. All replicas hold the
 * same data, so they would crash together.
 */
import type { Warn } from '../client/shared/store-access.ts'
import type { StoreCommand } from '../state/store-command.ts'
import type { StoreState } from '../state/store-state.ts'

/**
 * The fraction of the heap at which a store is full. A replica holds two states while it loads the
 * leader's snapshot. In `bench -- store-memory --loading`, it runs out of memory once the store
 * takes about a third of the heap.
 */
const FULL_SHARE = 0.25
/** The fraction at which to warn. It is lower, because a follower's heap may be smaller. */
const WARNING_SHARE = 0.15
/** The fraction of the heap that other writes may add to a full store while a restore runs. */
const BESIDE_RESTORE_SHARE = 0.03

const FEWER_ENTRIES = 'delete keys'
const FEWER_LEASES =
  'hold fewer locks and leases, keep fewer keys with ttlMs, and write them less often'

/** The estimated heap usage of all open stores of this thread, because they share its heap. */
let totalBytes = 0

/** Compares the size of a store with the process's heap limit. */
export class HeapWatch {
  #limitBytes: number | undefined
  readonly #warn: Warn
  #hasWarned = false
  /** This store's part of `totalBytes`. */
  #bytes = 0
  /** How much other writes have added to `#bytes` since the running restore began. */
  #besideRestoreBytes = 0

  /** @param limitBytes the heap limit, or undefined to disable the check, as in a simulation */
  constructor(limitBytes: number | undefined, warn: Warn) {
    this.#limitBytes = limitBytes
    this.#warn = warn
  }

  shareOf({ heapBytes }: StoreState): number | undefined {
    return this.#limitBytes && heapBytes / this.#limitBytes
  }

  /**
   * Returns whether the store must not grow. A restore may exceed the share, because a backup that
   * is refused cannot be used at all. The store has only one limit, which admits other writes too.
   */
  isFull({ staged }: StoreState): boolean {
    const limitBytes = this.#limitBytes ?? Infinity
    if (totalBytes < FULL_SHARE * limitBytes) return false
    return staged === undefined || this.#besideRestoreBytes > BESIDE_RESTORE_SHARE * limitBytes
  }

  /**
   * Measures the store, and warns once if it is large. Runs after every command and every part of a
   * snapshot, because it is cheap and a heap can fill up within seconds.
   */
  check(state: StoreState, command?: StoreCommand): void {
    if (this.#limitBytes === undefined) return
    const addedBytes = state.heapBytes - this.#bytes
    this.#bytes += addedBytes
    totalBytes += addedBytes
    if (state.staged === undefined || command?.type === 'restore-begin') {
      this.#besideRestoreBytes = 0
    } else if (command !== undefined && !isOfRestore(command)) {
      this.#besideRestoreBytes += addedBytes
    }
    if (this.#hasWarned || this.#bytes < WARNING_SHARE * this.#limitBytes) return
    this.#hasWarned = true
    const limitMib = Math.round(this.#limitBytes / 1_048_576)
    const isOfLeases = state.leaseHeapBytes > state.heapBytes / 2
    const cause = isOfLeases ? `${state.leases.size} leases and its entries` : 'entries'
    this.#warn(
      `its ${cause} take ${100 * WARNING_SHARE}% of a heap of ${limitMib} MiB, and at twice that ` +
        'size this replica can run out of memory: give each replica more memory and a larger ' +
        `--max-old-space-size, or ${isOfLeases ? FEWER_LEASES : FEWER_ENTRIES}. Without ` +
        `maxStoreBytes, the store is full at ${100 * FULL_SHARE}% of its leader's heap`,
    )
  }

  /** Leaves the store's share of the heap to the other stores. */
  close(): void {
    totalBytes -= this.#bytes
    this.#limitBytes = undefined
  }
}

function isOfRestore(command: StoreCommand): boolean {
  return command.type === 'restore-keys' || 'isRestore' in command
}

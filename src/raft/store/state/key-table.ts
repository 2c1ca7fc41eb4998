/** The entries of a store, with their total size and hash. */
import { EntryList } from './entry-list.ts'
import type { StoreRecord } from './store-record.ts'

/** Heap overhead of an entry, excluding its key and value. Measured by `bench -- store-memory`. */
const ENTRY_HEAP_BYTES = 190
/** Heap size of a long value. It is stored as a byte array, whose contents are outside the heap. */
const ARRAY_HEAP_BYTES = 180
/** Matches a character that forces its whole string to use two bytes per character. */
const BEYOND_LATIN_1 = /[\u0100-\uffff]/

/** A table of entries, with lookup by key and iteration in key order. */
export class KeyTable {
  sorted = new EntryList<StoreRecord>()
  count = 0
  /** The total size of all keys and values. */
  bytes = 0
  /** The estimated heap usage of the entries. */
  heapBytes = 0
  /** The sum of the entries' hashes. */
  hash = 0
  /**
   * The entries by key. After `fork`, inherited entries are only in `sorted` until they are
   * rewritten.
   */
  readonly #index = new Map<string, StoreRecord>()

  get(key: string): StoreRecord | undefined {
    const indexed = this.#index.get(key)
    return indexed !== undefined || this.#index.size === this.count ? indexed : this.sorted.get(key)
  }

  /** Adds or replaces an entry. Returns the replaced entry, if any. */
  set(entry: StoreRecord): StoreRecord | undefined {
    const before = this.sorted.set(entry)
    this.#index.set(entry.key, entry)
    if (before !== undefined) this.#add(before, -1)
    this.#add(entry, 1)
    return before
  }

  /** Removes an entry and returns it. */
  delete(key: string): StoreRecord | undefined {
    const before = this.get(key)
    if (before === undefined) return undefined
    this.#index.delete(key)
    this.sorted.remove(key)
    this.#add(before, -1)
    return before
  }

  /** Returns an independent table with the same entries, without copying them. */
  fork(): KeyTable {
    const { count, bytes, heapBytes, hash } = this
    const sorted = this.sorted.pin()
    return Object.assign(new KeyTable(), { count, bytes, heapBytes, hash, sorted })
  }

  #add({ key, value, bytes, hash }: StoreRecord, sign: 1 | -1): void {
    const valueBytes = typeof value === 'string' ? value.length : ARRAY_HEAP_BYTES
    const keyBytes = BEYOND_LATIN_1.test(key) ? 2 * key.length : key.length
    this.heapBytes += sign * (ENTRY_HEAP_BYTES + keyBytes + valueBytes)
    this.count += sign
    this.bytes += sign * bytes
    this.hash = (this.hash + sign * hash) | 0
  }
}

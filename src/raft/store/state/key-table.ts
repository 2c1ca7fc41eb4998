/** The entries of a store, with their size and digest. */
import { EntryList } from './entry-list.ts'
import type { StoreRecord } from './store-record.ts'

/** Finds entries by key and in key order. */
export class KeyTable {
  sorted = new EntryList<StoreRecord>()
  count = 0
  /** Σ bytes of the values and keys. */
  bytes = 0
  /** Σ hashes of the entries. */
  hash = 0
  /** In a fork, it lacks the inherited entries until they are written again. */
  readonly #index = new Map<string, StoreRecord>()

  get(key: string): StoreRecord | undefined {
    const indexed = this.#index.get(key)
    return indexed !== undefined || this.#index.size === this.count ? indexed : this.sorted.get(key)
  }

  /** Returns the entry that it replaces. */
  set(entry: StoreRecord): StoreRecord | undefined {
    const before = this.sorted.set(entry)
    this.#index.set(entry.key, entry)
    if (before !== undefined) this.#add(before, -1)
    this.#add(entry, 1)
    return before
  }

  /** Returns the entry that it removes. */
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
    const { count, bytes, hash } = this
    return Object.assign(new KeyTable(), { count, bytes, hash, sorted: this.sorted.pin() })
  }

  #add({ bytes, hash }: StoreRecord, sign: 1 | -1): void {
    this.count += sign
    this.bytes += sign * bytes
    this.hash = (this.hash + sign * hash) | 0
  }
}

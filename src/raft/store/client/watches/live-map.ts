/** Turns the updates of `watchAll` into immutable maps. */
import { EntryList, type SortedEntries } from '../../state/entry-list.ts'
import { type Observable, defer, filter, map } from 'rxjs'
import type { Sliced } from './change-slices.ts'
import type { StoreEntry } from '../../state/store-command.ts'
import type { StoreUpdate } from '../store.ts'

/** Larger maps share their entries with the previous map instead of copying them. */
const COPIED_MAX = 1_000

/** Emits one map for each complete update. */
export function liveMap<Value>(
  updates: Observable<Sliced<StoreUpdate<Value>>>,
): Observable<ReadonlyMap<string, Value>> {
  return defer(() => {
    let entries = new EntryList<StoreEntry<Value>>()
    let size = 0
    const apply = (update: Sliced<StoreUpdate<Value>>): ReadonlyMap<string, Value> | undefined => {
      if (update.type === 'state') {
        entries = new EntryList()
        size = update.entries.length
        for (const entry of update.entries) entries.set(entry)
      } else {
        for (const change of update.changes) {
          const existed = find(entries, change.key) !== undefined
          if (change.type === 'put') entries.set(change)
          else if (existed) entries.remove(change.key)
          size += Number(change.type === 'put') - Number(existed)
        }
      }
      if (update.continues) return undefined
      const shared = new SharedMap(entries.pin(), size)
      return size <= COPIED_MAX ? new Map(shared) : shared
    }
    return updates.pipe(map(apply), filter(Boolean))
  })
}

function find<Value>(
  entries: SortedEntries<StoreEntry<Value>>,
  key: string,
): StoreEntry<Value> | undefined {
  const [entry] = entries.from(key)
  return entry?.key === key ? entry : undefined
}

class SharedMap<Value> implements ReadonlyMap<string, Value> {
  readonly size: number
  readonly #entries: SortedEntries<StoreEntry<Value>>

  constructor(entries: SortedEntries<StoreEntry<Value>>, size: number) {
    this.#entries = entries
    this.size = size
  }

  get(key: string): Value | undefined {
    return find(this.#entries, key)?.value
  }

  has(key: string): boolean {
    return find(this.#entries, key) !== undefined
  }

  forEach(visit: (value: Value, key: string, all: this) => void, thisArg?: unknown): void {
    for (const { key, value } of this.#entries.from('')) visit.call(thisArg, value, key, this)
  }

  *entries(): MapIterator<[string, Value]> {
    for (const { key, value } of this.#entries.from('')) yield [key, value]
  }

  *keys(): MapIterator<string> {
    for (const { key } of this.#entries.from('')) yield key
  }

  *values(): MapIterator<Value> {
    for (const { value } of this.#entries.from('')) yield value
  }

  [Symbol.iterator](): MapIterator<[string, Value]> {
    return this.entries()
  }
}

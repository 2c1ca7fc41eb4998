/** Finds the items whose prefix matches a key, with one lookup per distinct prefix length. */
import { INTERNAL } from './store-record.ts'

/**
 * Returns whether a key has a prefix. The empty prefix does not match the store's internal keys.
 */
export function hasPrefix(key: string, prefix: string): boolean {
  return prefix === '' ? !key.startsWith(INTERNAL) : key.startsWith(prefix)
}

/** A multimap from prefixes to items. */
export class PrefixIndex<Item> {
  readonly #byLength = new Map<number, Map<string, Set<Item>>>()

  add(prefix: string, item: Item): void {
    const prefixes = this.#byLength.get(prefix.length) ?? new Map<string, Set<Item>>()
    prefixes.set(prefix, (prefixes.get(prefix) ?? new Set<Item>()).add(item))
    this.#byLength.set(prefix.length, prefixes)
  }

  delete(prefix: string, item: Item): void {
    const prefixes = this.#byLength.get(prefix.length)
    const items = prefixes?.get(prefix)
    items?.delete(item)
    if (items?.size === 0) prefixes?.delete(prefix)
    if (prefixes?.size === 0) this.#byLength.delete(prefix.length)
  }

  forEachMatch(key: string, visit: (item: Item) => void): void {
    for (const [length, prefixes] of this.#byLength) {
      if (length > 0 || hasPrefix(key, '')) prefixes.get(key.slice(0, length))?.forEach(visit)
    }
  }
}

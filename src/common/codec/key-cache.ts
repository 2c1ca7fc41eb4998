/** Caches decoded object keys by their bytes, because most messages have the same few keys. */

const INDEX_MAX = 2 ** 32 - 2
const INDEX_LENGTH_MAX = 10
const DIGIT_0 = 0x30

/** A key that was decoded. */
export interface CachedKey {
  readonly bytes: Uint8Array
  readonly key: string
  /**
   * The key's value as an array index, or -1 if it is not one. V8 stores integer keys separately
   * from other keys.
   */
  readonly index: number
  /** Whether the key is the name of a property of `Object.prototype`. */
  readonly isInherited: boolean
}

export const SLOT_COUNT = 1024
const KEY_BYTES_MAX = 31
const NO_BYTES = new Uint8Array()

/** Caches up to 1,024 keys of up to 31 bytes. A peer that sends many keys only evicts others. */
export class KeyCache {
  // Use `fill`, because every node creates a cache, and `Array.from` would take thirty times as
  // long.
  readonly #slots = new Array<CachedKey | undefined>(SLOT_COUNT).fill(undefined)

  /** Returns the key with these bytes, if it is cached. */
  get(source: Uint8Array, start: number, end: number): CachedKey | undefined {
    const cached = this.#slots[slotIndex(source, start, end)]
    if (cached === undefined) return undefined
    const { bytes } = cached
    if (bytes.length !== end - start) return undefined
    for (let index = 0; index < bytes.length; index++) {
      if (bytes[index] !== source[start + index]) return undefined
    }
    return cached
  }

  /** Caches a key, evicting any other key with the same hash. */
  add(source: Uint8Array, start: number, end: number, key: string): CachedKey {
    if (end - start > KEY_BYTES_MAX) return uncached(key)
    // Copy with a loop, because creating a `subarray` takes longer than copying a few bytes.
    const bytes = new Uint8Array(end - start)
    for (let index = 0; index < bytes.length; index++)
      bytes[index] = source[start + index] as number
    const cached = { bytes, key, index: arrayIndexOf(key), isInherited: key in Object.prototype }
    this.#slots[slotIndex(source, start, end)] = cached
    return cached
  }
}

/** Returns a `CachedKey` for a key without adding it to the cache. */
export function uncached(key: string): CachedKey {
  // No property of `Object.prototype` has a long name, and looking up a new string is slow.
  const isInherited = key.length <= KEY_BYTES_MAX && key in Object.prototype
  return { bytes: NO_BYTES, key, index: arrayIndexOf(key), isInherited }
}

/** Hashes a few of the bytes to a slot index below 1,024. */
export function slotIndex(source: Uint8Array, start: number, end: number): number {
  if (start === end) return 0
  const first = source[start] as number
  const middle = source[(start + end) >>> 1] as number
  // Include the last two bytes, where numbered names such as "item12" differ.
  const tail = (source[Math.max(start, end - 2)] as number) * 10 + (source[end - 1] as number)
  return ((end - start) * 31 + first * 7 + middle * 17 + tail * 131) & (SLOT_COUNT - 1)
}

/** Parses a key as an array index. Returns 12 for `'12'`, and -1 for `'012'` or `'a'`. */
export function arrayIndexOf(key: string): number {
  const { length } = key
  if (length === 0 || length > INDEX_LENGTH_MAX) return -1
  let index = 0
  for (let at = 0; at < length; at++) {
    const digit = key.charCodeAt(at) - DIGIT_0
    if (digit < 0 || digit > 9 || (at === 1 && index === 0)) return -1
    index = index * 10 + digit
  }
  return index > INDEX_MAX ? -1 : index
}

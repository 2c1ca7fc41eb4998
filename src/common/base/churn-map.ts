/**
 * A map for entries that are added and deleted at a high rate, such as running calls.
 *
 * When V8 rehashes a `Map`, the outdated table keeps its entries and points to the next table. Once
 * one table is in the old generation, that chain keeps every later entry alive until a full garbage
 * collection, and minor collections take ten times as long. Copying the map now and then breaks the
 * chain.
 */

/** The map is copied once the number of deletions exceeds its size by this amount. */
const DELETIONS_MIN = 512

/** Like a `Map`, this iterates in insertion order, and may be modified during an iteration. */
export class ChurnMap<K, V> {
  #map = new Map<K, V>()
  #deletions = 0
  #iterations = 0

  get size(): number {
    return this.#map.size
  }

  get(key: K): V | undefined {
    return this.#map.get(key)
  }

  set(key: K, value: V): this {
    this.#map.set(key, value)
    return this
  }

  /** @returns whether the key existed */
  delete(key: K): boolean {
    if (!this.#map.delete(key)) return false
    if (++this.#deletions > DELETIONS_MIN + this.#map.size && this.#iterations === 0) {
      this.#deletions = 0
      this.#map = new Map(this.#map)
    }
    return true
  }

  *values(): Generator<V, void> {
    this.#iterations++
    try {
      yield* this.#map.values()
    } finally {
      this.#iterations--
    }
  }
}

/** A set for items that are added and deleted at a high rate, built on `ChurnMap`. */
export class ChurnSet<T> extends ChurnMap<T, T> {
  add(value: T): this {
    return this.set(value, value)
  }

  [Symbol.iterator](): Generator<T, void> {
    return this.values()
  }
}

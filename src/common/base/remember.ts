/** A helper for bounded maps that evict their oldest entry. */

/**
 * Sets an entry as the newest of a map, and evicts the oldest entry if the map then has more than
 * `max`.
 */
export function remember<K, V>(map: Map<K, V>, key: K, value: V, max: number): void {
  map.delete(key)
  map.set(key, value)
  if (map.size <= max) return
  const [oldest] = map.keys()
  map.delete(oldest as K)
}

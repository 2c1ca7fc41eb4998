/** Maps that forget their oldest entries. */

/** Makes an entry the latest of a map, and removes the oldest one if there are more than `max`. */
export function remember<K, V>(map: Map<K, V>, key: K, value: V, max: number): void {
  map.delete(key)
  map.set(key, value)
  if (map.size <= max) return
  const [oldest] = map.keys()
  map.delete(oldest as K)
}

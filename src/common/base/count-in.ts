/** A helper for maps of counters. */

/**
 * Adds `by` to the count of a key, and removes the key when its count reaches zero.
 * @returns the new count
 */
export function countIn<Key>(counts: Map<Key, number>, key: Key, by: number): number {
  const sum = (counts.get(key) ?? 0) + by
  if (sum > 0) counts.set(key, sum)
  else counts.delete(key)
  return sum
}

/** Compares what a replay did with what was recorded. */

/** The differences between a recorded list and a replayed one. */
export interface Differences<T> {
  /** Items that were recorded but did not occur in the replay. */
  readonly missing: readonly T[]
  /** Items that occurred in the replay but were not recorded. */
  readonly added: readonly T[]
}

/**
 * Compares two lists.
 *
 * Their common prefix and suffix are skipped, and the remaining items are matched regardless of
 * order. If all of these match, only their order differs, and they are all reported as differences.
 * @param keyOf items with the same key are equal
 */
export function differencesOf<T>(
  recorded: readonly T[],
  replayed: readonly T[],
  keyOf: (item: T) => string,
): Differences<T> {
  const [a, b] = [recorded.map(keyOf), replayed.map(keyOf)]
  const shorterLength = Math.min(a.length, b.length)
  let head = 0
  while (head < shorterLength && a[head] === b[head]) head++
  let tail = 0
  while (tail < shorterLength - head && a[a.length - 1 - tail] === b[b.length - 1 - tail]) tail++
  const recordedRest = recorded.slice(head, recorded.length - tail)
  const replayedRest = replayed.slice(head, replayed.length - tail)
  const missing = subtract(recordedRest, replayedRest, keyOf)
  const added = subtract(replayedRest, recordedRest, keyOf)
  if (missing.length + added.length === 0) return { missing: recordedRest, added: replayedRest }
  return { missing, added }
}

/** Compares two lists like `differencesOf`, without the added items that `isExpected` accepts. */
export function unexpectedDifferencesOf<T>(
  recorded: readonly T[],
  replayed: readonly T[],
  keyOf: (item: T) => string,
  isExpected: (added: T) => boolean,
): Differences<T> {
  const all = differencesOf(recorded, replayed, keyOf)
  const expected = new Set(all.added.filter(isExpected))
  if (expected.size === 0) return all
  // Compare again, because added items hide a change of order.
  const rest = replayed.filter((item) => !expected.has(item))
  return differencesOf(recorded, rest, keyOf)
}

/** Multiset difference: each item of `others` removes at most one item of `list`. */
function subtract<T>(
  list: readonly T[],
  others: readonly T[],
  keyOf: (item: T) => string,
): readonly T[] {
  const counts = new Map<string, number>()
  for (const other of others) counts.set(keyOf(other), (counts.get(keyOf(other)) ?? 0) + 1)
  return list.filter((item) => {
    const remaining = counts.get(keyOf(item)) ?? 0
    counts.set(keyOf(item), remaining - 1)
    return remaining <= 0
  })
}

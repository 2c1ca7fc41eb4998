/** Short lists that take no memory while they are empty: all empty lists are one shared array. */

/**
 * The shared empty list. Never push to it; `append` returns a new array instead. (It is not frozen,
 * because frozen arrays iterate more slowly.)
 */
export const EMPTY_LIST: never[] = []

/** Appends `item`, and returns the list, which may be a new array. */
export function append<T>(list: T[], item: T): T[] {
  // Create an array of one item, as most lists need. Pushing to an empty array would reserve 17
  // slots.
  if (list.length === 0) return [item]
  list.push(item)
  return list
}

/** Objects that V8 keeps as hash tables. */

const LARGEST_INDEX = 2 ** 32 - 2

/**
 * Creates an empty object without a hidden class: V8 keeps it as a hash table from the start.
 *
 * It has the prototype of other objects. V8 turns an object into a table when a property is deleted
 * that is not the last one.
 */
export function createDictionary(): Record<string, unknown> {
  const object: { first?: null; last?: null } = { first: null, last: null }
  delete object.first
  delete object.last
  return object
}

/**
 * Makes V8 keep the array indexes among the keys of an object in a hash table, for good. Otherwise
 * it allocates an array up to the largest index, as long as that is below 5,000.
 */
export function keepIndexesInTable(object: Record<number, unknown>): void {
  // V8 makes no array of an object that has ever had an index over 2²⁹. A message may have one.
  if (LARGEST_INDEX in object) return
  object[LARGEST_INDEX] = null
  delete object[LARGEST_INDEX]
}

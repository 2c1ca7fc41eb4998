/** Distinguishes the keys of an object that are array indexes from names. */

const INDEX_MAX = 2 ** 32 - 2
const INDEX_LENGTH_MAX = 10
const DIGIT_0 = 0x30

/** Returns the array index that a key is: `12` for `'12'`, and -1 for `'012'` or `'a'`. */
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

/**
 * A 32-bit hash function. Replicas compare sums of these hashes, so changing it requires a new
 * store version.
 */

/** Adds a safe integer to a hash. */
export function hashNumber(hash: number, number: number): number {
  return hashWord(hashWord(hash, number), number / 2 ** 32)
}

/** Adds the code units of a string, or bytes, to a hash. */
export function hashSequence(hash: number, units: string | Uint8Array): number {
  const { length } = units
  let result = hashWord(hash, length)
  if (typeof units === 'string') {
    for (let at = 0; at < length; at++) result = hashWord(result, units.charCodeAt(at))
    return result
  }
  const view = new DataView(units.buffer, units.byteOffset, length)
  let at = 0
  for (; at + 4 <= length; at += 4) result = hashWord(result, view.getInt32(at, true))
  for (; at < length; at++) result = hashWord(result, view.getUint8(at))
  return result
}

/** Adds 32 bits to a hash. */
export function hashWord(hash: number, word: number): number {
  const product = Math.imul(hash ^ word, 0x9e3779b1)
  return product ^ (product >>> 15)
}

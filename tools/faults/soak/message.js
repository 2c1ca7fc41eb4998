/** The messages of a soak: of 64 B to 64 KiB, and damage is noticed. */
import { seededRandom } from '../../../dist/base/seeded-random.js'

export const SIZE_MIN = 64
export const SIZE_MAX = 65_536

/** Bodies begin at another place of it each time. */
const PLACES = 251
const PATTERN = Buffer.alloc(SIZE_MAX + PLACES)
for (let at = 0; at < PATTERN.length; at++) PATTERN[at] = (at * 31 + (at >> 8)) & 255

/** @returns the message, without its bytes copied */
export function messageOf(seed, incarnation, sequence, sentMs) {
  return { incarnation, sequence, sentMs, body: bodyOf(seed, sequence) }
}

/** @returns whether a message arrived unchanged */
export function isIntact(seed, { sequence, body }) {
  return body instanceof Uint8Array && bodyOf(seed, sequence).equals(body)
}

/**
 * Of two sizes the double one is half as frequent, so that all orders of magnitude have the same
 * share of the bytes. The mean is 444 bytes.
 */
function bodyOf(seed, sequence) {
  const share = seededRandom(seed + sequence)()
  const size = Math.floor(SIZE_MIN / (1 - share * (1 - SIZE_MIN / SIZE_MAX)))
  const start = sequence % PLACES
  return PATTERN.subarray(start, start + size)
}

/**
 * Joins the ASCII strings of a list, such as ids, so that one native call writes many of them. A
 * call for each string takes three times as long.
 */

/** A shorter string is written faster by a loop. */
const LENGTH_MIN = 16
/** The longest string whose header has exactly one byte above 0x7f. */
const LENGTH_MAX = 0x7f
/** Fewer strings do not make up for the cost of a batch. */
const COUNT_MIN = 6
/** Limits the work that is wasted if a string turns out not to be ASCII. */
const COUNT_MAX = 64

/** The MessagePack header of an ASCII string of each length, as Latin-1 text. */
const HEADERS = Array.from({ length: LENGTH_MAX + 1 }, (_, length) =>
  length < 0x20 ? String.fromCharCode(0xa0 | length) : String.fromCharCode(0xd9, length),
)

/** The encoded form of `count` strings, with one Latin-1 character for each byte. */
export interface TextBatch {
  readonly latin1: string
  readonly count: number
}

/** Encodes some of the items from `start` up to `end`, if these begin with suitable strings. */
export function textBatch(
  items: readonly unknown[],
  start: number,
  end: number,
): TextBatch | undefined {
  if (end - start < COUNT_MIN) return undefined
  let latin1 = ''
  let count = 0
  for (; count < COUNT_MAX && start + count < end; count++) {
    const item = items[start + count]
    if (typeof item !== 'string' || item.length < LENGTH_MIN || item.length > LENGTH_MAX) break
    latin1 += (HEADERS[item.length] as string) + item
  }
  // In UTF-8, each header grows by one byte. Any further growth means that a string is not ASCII.
  const isSuitable = count >= COUNT_MIN && Buffer.byteLength(latin1) === latin1.length + count
  return isSuitable ? { latin1, count } : undefined
}

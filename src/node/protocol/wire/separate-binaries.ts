/**
 * Sends large binary values as separate frame parts, so that neither end copies them.
 *
 * The body is MessagePack without these bytes. An offset table before it records where they belong:
 *
 *     count u16 | for each part: offset in the body u32
 */
import type { SeparateBinaries } from '../../../common/ports/codec.ts'
import { MalformedFrame, readU32 } from '../../../common/codec/bytes/frame-bytes.ts'

const COUNT_BYTES = 2
const OFFSET_BYTES = 4

/** Returns the size of the offset table. */
export function tableBytes({ offsets }: SeparateBinaries): number {
  return COUNT_BYTES + OFFSET_BYTES * offsets.length
}

/** Writes the offset table. @returns the position after it */
export function writeTable(memory: Uint8Array, at: number, { offsets }: SeparateBinaries): number {
  memory[at] = offsets.length >>> 8
  memory[at + 1] = offsets.length
  let next = at + COUNT_BYTES
  for (const offset of offsets) {
    memory[next] = offset >>> 24
    memory[next + 1] = offset >>> 16
    memory[next + 2] = offset >>> 8
    memory[next + 3] = offset
    next += OFFSET_BYTES
  }
  return next
}

/**
 * Reads the offset table, which must end by `limit`, for a body of `length` bytes.
 *
 * @returns the offsets, and the end of the table
 * @throws MalformedFrame
 */
export function readTable(
  memory: Uint8Array,
  at: number,
  limit: number,
  length: number,
): { readonly offsets: readonly number[]; readonly end: number } {
  if (at + COUNT_BYTES > limit) throw new MalformedFrame('truncated table of binary values')
  const count = ((memory[at] as number) << 8) | (memory[at + 1] as number)
  const end = at + COUNT_BYTES + OFFSET_BYTES * count
  if (end > limit) throw new MalformedFrame('truncated table of binary values')
  const offsets: number[] = []
  let least = 1
  for (let next = at + COUNT_BYTES; next < end; next += OFFSET_BYTES) {
    const offset = readU32(memory, next)
    if (offset < least || offset > length)
      throw new MalformedFrame(`invalid offset for a binary value: ${offset}`)
    offsets.push(offset)
    least = offset + 1
  }
  return { offsets, end }
}

/** Returns a copy of `body` with the separate binary values put back in. */
export function joined(body: Uint8Array, { parts, offsets, bytes }: SeparateBinaries): Uint8Array {
  const whole = new Uint8Array(body.length + bytes)
  let from = 0
  let at = 0
  for (const [index, part] of parts.entries()) {
    const to = offsets[index] as number
    whole.set(body.subarray(from, to), at)
    whole.set(part, at + to - from)
    at += to - from + part.length
    from = to
  }
  whole.set(body.subarray(from), at)
  return whole
}

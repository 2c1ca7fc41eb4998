/** Entries whose large binaries are parts of their own. */
import fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { messagePack } from '../../../src/common/codec/message-pack.ts'
import { NotDecodableError } from '../../../src/common/ports/codec.ts'
import type { SeparateBinaries } from '../../../src/common/ports/codec.ts'
import { EntryCursor, sizeOf, withoutBinaries, wholeBody } from '../../../src/node/protocol/wire/entry.ts'
import type { EncodedEntry } from '../../../src/node/protocol/wire/entry.ts'
import { MalformedFrame } from '../../../src/common/codec/bytes/frame-bytes.ts'
import type { DataFrame } from '../../../src/node/protocol/wire/frames.ts'
import { decodeFrame } from '../../../src/node/protocol/wire/decode-frame.ts'
import { batchOf, dataFrameOf, entryWith } from './entries.ts'

const codec = messagePack()
const KIB = 1024

/** A body of any bytes, with binaries at ascending offsets. */
const split = fc
  .record({
    body: fc.oneof(
      { weight: 5, arbitrary: fc.uint8Array({ minLength: 5, maxLength: 60 }) },
      { weight: 1, arbitrary: fc.constant(new Uint8Array(40 * KIB).fill(7)) },
    ),
    parts: fc.array(
      fc.oneof(
        fc.uint8Array({ maxLength: 40 }),
        fc.integer({ min: 1, max: 9 }).map((byte) => new Uint8Array(33 * KIB).fill(byte)),
      ),
      { maxLength: 4 },
    ),
    re: fc.option(fc.nat(), { nil: undefined }),
  })
  .map(({ body, parts, re }): EncodedEntry => {
    const entry = entryWith(body, 9, re)
    const offsets = parts.map((_, index) => index + 1)
    const bytes = parts.reduce((sum, part) => sum + part.length, 0)
    return parts.length === 0 ? entry : { ...entry, binaries: { parts, offsets, bytes } }
  })

function cursorOn(parts: readonly Uint8Array[]): EntryCursor {
  return new EntryCursor((decodeFrame(parts) as DataFrame).batches[0]!)
}

/** Returns a frame with one entry of 3 bytes, whose table has these offsets. */
function frameWith(offsets: readonly number[], parts: number): Uint8Array[] {
  const binaries = { parts: offsets.map(() => new Uint8Array(1)), offsets, bytes: offsets.length }
  return dataFrameOf([{ ...entryWith([0, 0, 0]), binaries }]).slice(0, 1 + parts)
}

describe('separate binaries', () => {
  it('are read as they were written, among other entries, copied or not', () => {
    fc.assert(
      fc.property(fc.array(split, { minLength: 1, maxLength: 5 }), fc.nat(5), (entries, copyAt) => {
        const cursor = cursorOn(dataFrameOf(entries))
        const ahead = cursor.clone()
        for (const [index, entry] of entries.entries()) {
          if (index === copyAt) cursor.copyBorrowed()
          const whole = wholeBody(entry)
          for (const one of [cursor, ahead]) {
            one.next()
            expect(one.messageBytes).toBe(whole.length)
            expect(Buffer.compare(one.wholeBody(), whole)).toBe(0)
            expect(one.binaries?.parts.length ?? 0).toBe(entry.binaries?.parts.length ?? 0)
          }
        }
        expect(() => cursor.next()).toThrow(MalformedFrame)
      }),
      { numRuns: 60 },
    )
  })

  it('are put back for a receiver without the feature', () => {
    fc.assert(
      fc.property(split, (entry) => {
        const joined = withoutBinaries(entry)
        expect(joined.binaries).toBeUndefined()
        expect(sizeOf(joined)).toBeLessThanOrEqual(sizeOf(entry))
        const cursor = cursorOn(dataFrameOf([joined]))
        cursor.next()
        expect(cursor.binaries).toBeUndefined()
        expect(Buffer.compare(cursor.wholeBody(), wholeBody(entry))).toBe(0)
      }),
      { numRuns: 60 },
    )
  })

  it.each([
    ['at the start of the body', [0], 1, /invalid offset for a binary value: 0/],
    ['behind its end', [4], 1, /invalid offset for a binary value: 4/],
    ['twice in one place', [2, 2], 2, /invalid offset for a binary value: 2/],
  ] as const)('are malformed %s', (_, offsets, parts, message) => {
    const cursor = cursorOn(frameWith(offsets, parts))
    expect(() => cursor.next()).toThrow(message)
  })

  it('are malformed where a part is missing, or the table is cut', () => {
    const [head] = frameWith([1, 2], 0) as [Buffer]
    head.writeUInt32BE(0, 1 + 36)
    expect(() => cursorOn([head]).next()).toThrow(/part that holds a binary value is missing/)
    const table = 1 + 41 + 13
    head.writeUInt16BE(0xffff, table)
    expect(() => cursorOn([head]).next()).toThrow(/truncated table/)
    const batch = { ...batchOf([entryWith([0])]), parts: [head], partIndex: 1, offset: table - 13 }
    expect(() => new EntryCursor({ ...batch, end: table + 1 }).next()).toThrow(/truncated table/)
  })
})

describe('a message with separate binaries', () => {
  /** `[bytes, 5]` without the content of `bytes`, which has 3 bytes. */
  const body = Uint8Array.of(0x92, 0xc4, 3, 5)
  const decode = (...parts: readonly (readonly [number, Uint8Array])[]): unknown => {
    const binaries: SeparateBinaries = {
      parts: parts.map(([, part]) => part),
      offsets: parts.map(([offset]) => offset),
      bytes: 0,
    }
    return codec.decode(body, 0, body.length, false, binaries)
  }

  it('has them in their place, as views', () => {
    const part = Uint8Array.of(0, 7, 8, 9).subarray(1)
    const [bytes, five] = decode([3, part]) as [Uint8Array, number]
    expect([...bytes, five]).toEqual([7, 8, 9, 5])
    expect(bytes.buffer).toBe(part.buffer)
  })

  it('is undecodable where a part is not the whole content of a binary', () => {
    const three = new Uint8Array(3)
    for (const parts of [
      [[3, new Uint8Array(2)]],
      [[2, three]],
      [[4, three]],
      [
        [3, three],
        [4, three],
      ],
    ] as const) {
      expect(() => decode(...parts)).toThrow(NotDecodableError)
    }
    // What one message lacked is not looked for in the next.
    expect(codec.decode(Uint8Array.of(0xc4, 1, 2), 0, 3)).toEqual(Uint8Array.of(2))
  })
})

/** The framing of TLS connections, with seeded random frames, cuts and damage. */
import fc from 'fast-check'
import { afterEach, expect, it, vi } from 'vitest'
import type { Frame } from '../../../../src/common/ports/transport.ts'
import { FrameParser } from '../../../../src/node/transports/net/frame-parser.ts'
import { FrameQueue } from '../../../../src/node/transports/net/frame-queue.ts'

const PATTERN = Buffer.from(new Uint8Array(700_000).map((_, at) => at % 251))
const cuts = fc.array(fc.integer({ min: 1, max: 9 }), { maxLength: 30 })

afterEach(() => void vi.restoreAllMocks())

function encode(frames: readonly (Frame | null)[]): Buffer {
  const queue = new FrameQueue()
  for (const frame of frames) {
    if (frame === null) queue.pushHeartbeat()
    else queue.push(frame)
  }
  const chunks = []
  while (!queue.isEmpty) chunks.push(queue.take())
  expect(queue.heldBytes).toBe(0)
  return Buffer.concat(chunks)
}

function parse(stream: Buffer, sizes: number[], maxPartBytes: number) {
  const frames: Frame[] = []
  const parser = new FrameParser({ maxPartBytes }, (frame) => frames.push(frame))
  let violation
  for (let at = 0, chunk = 0; at < stream.length; chunk++) {
    violation = parser.push(stream.subarray(at, (at += sizes[chunk] ?? 40_000)))
  }
  return { frames, violation }
}

/** The format as the wire reference states it. */
function reference(stream: Buffer, maxPartBytes: number) {
  const frames = []
  let parts = []
  for (let at = 0; at + 4 <= stream.length;) {
    const header = stream.readUInt32BE(at)
    at += 4
    if (header === 0xffff_ffff) continue
    const length = header % 2 ** 31
    if (length > maxPartBytes) return { frames, violation: expect.any(String) }
    if (at + length > stream.length) break
    parts.push(stream.subarray(at, (at += length)))
    if (header !== length) continue
    frames.push(parts)
    parts = []
  }
  return { frames, violation: undefined }
}

it('returns the frames that were sent, and large parts in memory of their own', { tags: 'slow' }, () => {
  const size = fc.oneof(fc.nat(20), fc.constantFrom(32_767, 32_768, 131_071, 131_072, 699_000))
  const part = fc.tuple(fc.nat(250), size).map(([at, length]) => PATTERN.subarray(at, at + length))
  const sent = fc.array(fc.option(fc.array(part, { minLength: 1, maxLength: 3 })), { maxLength: 6 })
  const shape = (frame: Frame) => frame.map(({ length }) => length)
  const property = fc.property(sent, cuts, (items, sizes) => {
    const expected = items.filter((item) => item !== null)
    const { frames } = parse(encode(items), sizes, 2 ** 21)
    expect(frames.map(shape)).toEqual(expected.map(shape))
    expect(Buffer.concat(frames.flat()).equals(Buffer.concat(expected.flat()))).toBe(true)
    for (const { length, buffer } of frames.flat()) {
      if (length >= 32_768) expect(buffer.byteLength).toBe(length)
    }
  })
  fc.assert(property, { seed: 1, numRuns: 100 })
})

it('agrees with a plain decoder on damaged streams', { tags: 'slow' }, () => {
  const sent = fc.array(fc.option(fc.array(fc.uint8Array(), { minLength: 1, maxLength: 3 })))
  const damage = fc.array(fc.tuple(fc.nat(), fc.constantFrom(0, 1, 7, 41, 128, 255)), {
    maxLength: 4,
  })
  const property = fc.property(sent, damage, cuts, (items, changes, sizes) => {
    const stream = encode(items)
    for (const [at, byte] of changes) stream[at % stream.length] = byte
    expect(parse(stream, sizes, 40)).toEqual(reference(stream, 40))
  })
  fc.assert(property, { seed: 2, numRuns: 1_500 })
})

it('allocates by the bytes that have arrived, not by the claimed size', () => {
  const spies = [vi.spyOn(Buffer, 'allocUnsafe'), vi.spyOn(Buffer, 'allocUnsafeSlow')]
  const parser = new FrameParser({ maxPartBytes: 2 ** 30 }, () => undefined)
  parser.push(Buffer.from([0x40, 0, 0, 0]))
  parser.push(PATTERN.subarray(0, 100))
  expect(spies.flatMap(({ mock }) => mock.calls.flat())).toEqual([1_024])
})

it.each([
  [1_056, 0, true],
  [1_057, 0, false],
  [4, 2 ** 19, true],
  [5, 2 ** 19, false],
])('a frame of %i parts of %i bytes passes: %s', (count, bytes, passes) => {
  const stream = encode([Array.from({ length: count }, () => PATTERN.subarray(0, bytes))])
  const { frames, violation } = parse(stream, [], 2 ** 20)
  expect([frames.length === 1, violation === undefined]).toEqual([passes, passes])
})

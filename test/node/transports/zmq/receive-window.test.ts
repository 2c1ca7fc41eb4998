/** What a hardened connection lets libzmq have of a ZMTP stream. */
import fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { ReceiveWindow } from '../../../../src/node/transports/zmq/hardened/receive-window.ts'
import * as zmtp from '../../../../tools/faults/attacks/zmtp.js'

const { preamble, part } = zmtp as { preamble: () => Buffer; part: (body: Buffer) => Buffer }
const MIB = 2 ** 20
const LIMITS = { maxPartBytes: MIB, overheadBytes: 0 }
const LONG_HEADER_BYTES = 9

const partOf = (length: number): Buffer => part(Buffer.alloc(length, 0xff))
const frameOf = (...lengths: number[]): Buffer[] => lengths.map((length) => Buffer.alloc(length))

function openWindow(limits = {}): ReceiveWindow {
  const window = new ReceiveWindow({ ...LIMITS, ...limits })
  window.admit(preamble())
  return window
}

describe('a receive window', () => {
  it('counts the same parts wherever the stream is cut', () => {
    const cases = [fc.array(fc.nat(600)), fc.integer({ min: 1, max: 300 })] as const
    fc.assert(
      fc.property(...cases, (lengths, size) => {
        const window = new ReceiveWindow(LIMITS)
        const stream = Buffer.concat([preamble(), ...lengths.map(partOf)])
        let admitted = 0
        for (let at = 0; at < stream.length; at += size) {
          admitted += window.admit(stream.subarray(at, at + size))
        }
        expect(admitted).toBe(stream.length)
        expect(window.heldBytes).toBe(lengths.reduce((sum, length) => sum + length, 0))
        window.release(frameOf(...lengths))
        expect(window.heldBytes).toBe(0)
      }),
    )
  })

  it('stops before the end of a header that exceeds it, and goes on after a frame', () => {
    const window = openWindow()
    const large = partOf(MIB)
    const counts = [large, large, large].map((bytes) => window.admit(bytes))
    expect(counts).toEqual([large.length, large.length, LONG_HEADER_BYTES - 1])
    const rest = large.subarray(LONG_HEADER_BYTES - 1)
    expect(window.admit(rest)).toBe(0)
    window.release(frameOf(MIB))
    expect([window.admit(rest), window.heldBytes]).toEqual([rest.length, 2 * MIB])
  })

  it('bounds parts that have no bytes', () => {
    expect(openWindow().admit(Buffer.alloc(100_000))).toBe(2 * (1_024 + 32) + 1)
  })

  it('is small until the first frame', () => {
    const window = openWindow({ initialBytes: 1_000 })
    window.admit(partOf(5))
    expect(window.admit(partOf(1_000))).toBe(LONG_HEADER_BYTES - 1)
    window.release(frameOf(5))
    expect(window.admit(partOf(1_000).subarray(LONG_HEADER_BYTES - 1))).toBe(1_001)
  })

  it('releases commands in front of a frame, and nothing behind it', () => {
    const window = openWindow({ overheadBytes: 33 })
    window.admit(Buffer.concat([40, 38, 133, 500].map(partOf)))
    window.release(frameOf(100))
    expect(window.heldBytes).toBe(500)
  })

  it.each([0, 9, 10])('refuses an older version of ZMTP, by byte %i', (offset) => {
    const window = new ReceiveWindow(LIMITS)
    expect(window.admit(preamble().fill(0, offset, offset + 1))).toBe(offset)
    expect(window.violation).toContain('ZMTP 3')
  })

  it('refuses a part of 2^64 - 1 bytes', () => {
    const window = openWindow()
    window.admit(Buffer.alloc(LONG_HEADER_BYTES, 0xff))
    expect(window.violation).toContain('larger than 1048576 bytes')
  })
})

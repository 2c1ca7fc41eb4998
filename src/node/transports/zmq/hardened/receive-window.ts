/**
 * Limits how much data libzmq buffers for one connection: the parts that it has been given but has
 * not yet delivered.
 *
 * CURVE encrypts whether a part ends its frame, but not the part's length (ZeroMQ RFC 37 and 26).
 * So parts are counted by their ZMTP headers on the way in, and released when their frame is
 * delivered.
 */
import type { Frame } from '../../../../common/ports/transport.ts'
import { RingQueue } from '../../../../common/base/ring-queue.ts'
import { FRAME_SLACK_BYTES, partsMaxOf } from '../../net/connection-limits.ts'

/**
 * The size of the ZMTP greeting (signature, version and mechanism) that precedes the first part.
 */
const PREAMBLE_BYTES = 64
const LONG_FLAG = 2

/** The limits of a window, in bytes. */
export interface WindowLimits {
  readonly maxPartBytes: number
  /** The bytes that the security mechanism adds to each part. */
  readonly overheadBytes: number
  /** A smaller window that applies until the first frame is received. By default, there is none. */
  readonly initialBytes?: number | undefined
}

/** Parses a peer's ZMTP stream, and decides how much of it may be passed to libzmq. */
export class ReceiveWindow {
  /** The protocol violation for which the connection must be closed, if there was one. */
  violation: string | undefined
  readonly #limits: WindowLimits
  readonly #partsMax: number
  #bytesMax: number
  /**
   * The lengths of the parts that libzmq is buffering, oldest first. ZMTP commands such as PING are
   * included.
   */
  readonly #held = new RingQueue<number>()
  #heldBytes = 0
  #preambleAt = 0
  /**
   * The bytes of the current part that are still to come: first of its length field, and then of
   * its body.
   */
  #lengthLeft = 0
  #bodyLeft = 0
  #length = 0

  constructor(limits: WindowLimits) {
    this.#limits = limits
    this.#partsMax = partsMaxOf(limits.maxPartBytes)
    this.#bytesMax = limits.initialBytes ?? this.#frameBytesMax()
  }

  get heldBytes(): number {
    return this.#heldBytes
  }

  /**
   * Returns how many of these bytes may be passed to libzmq. Offer the rest again after `release`.
   * If a part does not fit, the last byte of its header is held back, because that byte makes
   * libzmq allocate the part.
   */
  admit(bytes: Uint8Array): number {
    let at = 0
    while (at < bytes.length) {
      if (this.#bodyLeft > 0) {
        const count = Math.min(this.#bodyLeft, bytes.length - at)
        this.#bodyLeft -= count
        at += count
      } else if (this.#admitByte(bytes[at] as number)) at++
      else break
    }
    return at
  }

  /**
   * Releases the window space of a delivered frame's parts, and of any ZMTP commands before them. A
   * command with the same length as a part is released instead of that part, so the window never
   * undercounts what libzmq holds.
   */
  release(frame: Frame): void {
    this.#bytesMax = this.#frameBytesMax()
    for (const part of frame) {
      const expected = part.length + this.#limits.overheadBytes
      let length: number | undefined
      do {
        length = this.#held.shift()
        this.#heldBytes -= length ?? 0
      } while (length !== undefined && length !== expected)
    }
  }

  #frameBytesMax(): number {
    const { maxPartBytes, overheadBytes } = this.#limits
    return maxPartBytes + FRAME_SLACK_BYTES + this.#partsMax * overheadBytes
  }

  #admitByte(byte: number): boolean {
    if (this.#preambleAt < PREAMBLE_BYTES) {
      if (isOfVersion3(this.#preambleAt++, byte)) return true
      this.violation = 'failed the handshake: it does not speak the ZeroMQ protocol (ZMTP 3)'
      return false
    }
    if (this.#lengthLeft === 0) {
      this.#lengthLeft = (byte & LONG_FLAG) === 0 ? 1 : 8
      this.#length = 0
      return true
    }
    const length = this.#length * 256 + byte
    if (this.#lengthLeft === 1 && !this.#hold(length)) return false
    this.#length = length
    this.#lengthLeft--
    return true
  }

  #hold(length: number): boolean {
    const { maxPartBytes, overheadBytes } = this.#limits
    if (length > maxPartBytes + overheadBytes) {
      this.violation = `sent a frame part larger than ${maxPartBytes} bytes`
      return false
    }
    if (this.#held.length >= this.#partsMax) return false
    if (this.#heldBytes + length > this.#bytesMax) return false
    this.#held.push(length)
    this.#heldBytes += length
    this.#bodyLeft = length
    return true
  }
}

/**
 * Checks one byte of the greeting for ZMTP 3. libzmq also accepts older versions, but their
 * different headers would escape the counting.
 */
function isOfVersion3(offset: number, byte: number): boolean {
  if (offset === 0) return byte === 0xff
  if (offset === 9) return byte === 0x7f
  return offset !== 10 || byte >= 3
}

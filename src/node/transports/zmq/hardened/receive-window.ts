/**
 * Bounds what libzmq holds of one connection: the parts that it was given and has not handed out.
 *
 * CURVE encrypts whether a part ends its frame, but not its length (RFC 37 and 26 of ZeroMQ). So
 * parts are counted by their ZMTP headers on the way in, and released when their frame is received.
 */
import type { Frame } from '../../../../common/ports/transport.ts'
import { RingQueue } from '../../../../common/base/ring-queue.ts'
import { FRAME_SLACK_BYTES, partsMaxOf } from '../../net/connection-limits.ts'

/** Signature, version and mechanism, in front of the first part. */
const PREAMBLE_BYTES = 64
const LONG_FLAG = 2

/** The limits of a window, in bytes. */
export interface WindowLimits {
  readonly maxPartBytes: number
  /** What the mechanism adds to each part. */
  readonly overheadBytes: number
  /** The size of the window until the first frame is received. Default: as afterwards. */
  readonly initialBytes?: number | undefined
}

/** Reads the ZMTP stream of a peer, and decides how much of it libzmq may have. */
export class ReceiveWindow {
  /** What the peer has sent that ends its connection, if anything. */
  violation: string | undefined
  readonly #limits: WindowLimits
  readonly #partsMax: number
  #bytesMax: number
  /** The lengths of the held parts, oldest first. Commands, such as PING, are among them. */
  readonly #held = new RingQueue<number>()
  #heldBytes = 0
  #preambleAt = 0
  /** What is left of the present part: bytes of its length, then of its body. */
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
   * Returns how many of the next bytes of the stream may pass. The others must be offered again
   * after `release`. The last byte of a header waits: with it libzmq allocates the part.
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
   * Releases the parts of a received frame, and the commands in front of them. A command as long as
   * a part is released in its place, so the window never counts less than libzmq holds.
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

/** libzmq also reads older versions, whose headers differ: their parts would not be counted. */
function isOfVersion3(offset: number, byte: number): boolean {
  if (offset === 0) return byte === 0xff
  if (offset === 9) return byte === 0x7f
  return offset !== 10 || byte >= 3
}

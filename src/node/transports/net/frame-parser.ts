/** Splits a byte stream into frames. */
import { noteLargeBuffer } from '../../../common/base/large-buffers.ts'
import type { Frame } from '../../../common/ports/transport.ts'
import { FRAME_SLACK_BYTES, LARGE_PART_BYTES, partsMaxOf } from './connection-limits.ts'
import { HEADER_BYTES, HEARTBEAT, MORE } from './framing.ts'

/**
 * A part's buffer is at most this many times the size of the data received so far, so that a false
 * length header cannot force a large allocation.
 */
const GROWTH = 16
const EMPTY: Buffer = Buffer.alloc(0)

/** The limits of received frames. */
export interface FrameLimits {
  readonly maxPartBytes: number
  /** A separate size limit for the first frame. By default, it is the same as for other frames. */
  readonly maxFirstFrameBytes?: number | undefined
}

/**
 * Parses frames from a stream of chunks. A small part that lies within one chunk is a view of it,
 * and other parts are copied.
 */
export class FrameParser {
  readonly #maxPartBytes: number
  readonly #partsMax: number
  readonly #onFrame: (frame: Frame) => void
  #frameBytesMax: number
  #violation: string | undefined
  #parts: Uint8Array[] = []
  #frameBytes = 0
  #header = 0
  #headerBytes = 0
  /** The part that is being received: its length, its buffer, and how much of it has arrived. */
  #length = 0
  #body = EMPTY
  #filled = 0

  constructor({ maxPartBytes, maxFirstFrameBytes }: FrameLimits, onFrame: (frame: Frame) => void) {
    this.#maxPartBytes = maxPartBytes
    this.#partsMax = partsMaxOf(maxPartBytes)
    this.#frameBytesMax = maxFirstFrameBytes ?? maxPartBytes + FRAME_SLACK_BYTES
    this.#onFrame = onFrame
  }

  /**
   * Parses the next chunk. If the stream has exceeded a limit, returns a description of it, and
   * parses nothing further.
   */
  push(chunk: Buffer): string | undefined {
    let at = 0
    while (at < chunk.length && this.#violation === undefined) {
      if (this.#headerBytes === HEADER_BYTES) at += this.#readBody(chunk, at)
      else {
        this.#header = this.#header * 256 + (chunk[at++] as number)
        if (++this.#headerBytes === HEADER_BYTES) this.#beginPart()
      }
    }
    return this.#violation
  }

  #beginPart(): void {
    if (this.#header === HEARTBEAT) {
      this.#header = this.#headerBytes = 0
      return
    }
    this.#length = this.#header & (MORE - 1)
    this.#frameBytes += this.#length
    if (this.#length > this.#maxPartBytes) {
      this.#violation = `sent a frame part larger than ${this.#maxPartBytes} bytes`
    } else if (this.#frameBytes > this.#frameBytesMax || this.#parts.length === this.#partsMax) {
      this.#violation = 'sent a frame with too many parts or bytes'
    } else if (this.#length === 0) this.#endPart(EMPTY)
  }

  /**
   * Reads the next bytes of the current part.
   * @returns the number of bytes consumed
   */
  #readBody(chunk: Buffer, at: number): number {
    const length = this.#length
    const count = Math.min(length - this.#filled, chunk.length - at)
    const bytes = count === chunk.length ? chunk : chunk.subarray(at, at + count)
    if (count === length && length < LARGE_PART_BYTES) this.#endPart(bytes)
    else {
      if (this.#filled + count > this.#body.length) this.#grow(this.#filled + count)
      this.#body.set(bytes, this.#filled)
      this.#filled += count
      if (this.#filled === length) this.#endPart(this.#body)
    }
    return count
  }

  /**
   * Enlarges the part's buffer. The sizes are the final length divided by powers of `GROWTH`, so
   * only about 1/`GROWTH` of a part is copied twice.
   */
  #grow(needed: number): void {
    let size = this.#length
    while (size > needed * GROWTH) size = Math.ceil(size / GROWTH)
    noteLargeBuffer(size)
    const body = size < LARGE_PART_BYTES ? Buffer.allocUnsafe(size) : Buffer.allocUnsafeSlow(size)
    this.#body.copy(body, 0, 0, this.#filled)
    this.#body = body
  }

  #endPart(part: Buffer): void {
    const parts = this.#parts
    const isLast = this.#header < MORE
    parts.push(part)
    this.#header = this.#headerBytes = this.#filled = 0
    this.#body = EMPTY
    if (!isLast) return
    this.#parts = []
    this.#frameBytes = 0
    this.#frameBytesMax = this.#maxPartBytes + FRAME_SLACK_BYTES
    this.#onFrame(parts)
  }
}

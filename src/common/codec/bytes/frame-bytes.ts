/** A writer and a reader of control frames; numbers are big-endian. */
import type { Incarnation } from '../../model/envelope.ts'
import { formatId, parseId } from './id-cache.ts'

const TWO_32 = 2 ** 32
/**
 * A UTF-8 decoder that rejects invalid bytes. It keeps a byte order mark, so that names with and
 * without one stay distinct.
 */
const strictDecoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })

/** Thrown when bytes are not a frame of the protocol; the receiver drops the frame. */
export class MalformedFrame extends Error {
  override readonly name = 'MalformedFrame'
}

/** The shared buffer in which a frame is built. `finish` copies the frame out of it. */
let scratch = new Uint8Array(4096)

/**
 * The size of a slab, an `ArrayBuffer` that many small frames share. A separate `ArrayBuffer` would
 * have more overhead than a small frame has bytes.
 */
const SLAB_BYTES = 8 * 1024
let slab = new ArrayBuffer(SLAB_BYTES)
let slabUsed = 0

/**
 * Writes a control frame. Only one frame can be written at a time, because all writers share one
 * scratch buffer.
 */
export class FrameWriter {
  #length = 0

  u8(value: number): this {
    this.#reserve(1)
    scratch[this.#length++] = value
    return this
  }

  u16(value: number): this {
    this.#reserve(2)
    scratch[this.#length++] = value >>> 8
    scratch[this.#length++] = value
    return this
  }

  u32(value: number): this {
    this.#reserve(4)
    scratch[this.#length++] = value >>> 24
    scratch[this.#length++] = value >>> 16
    scratch[this.#length++] = value >>> 8
    scratch[this.#length++] = value
    return this
  }

  /** Writes an integer from 0 to 2⁵³ − 1 in eight bytes. */
  u64(value: number): this {
    return this.u32(Math.floor(value / TWO_32)).u32(value >>> 0)
  }

  /** Writes the byte count as u16, then UTF-8. */
  text(value: string): this {
    const bytes = Buffer.from(value)
    this.u16(bytes.length)
    this.#reserve(bytes.length)
    scratch.set(bytes, this.#length)
    this.#length += bytes.length
    return this
  }

  /** Writes an id of 16 hex digits as eight bytes. */
  id(value: string): this {
    const { high, low } = parseId(value)
    return this.u32(high).u32(low)
  }

  /** Writes raw bytes without a length prefix, so the reader must know their length. */
  bytes(value: Uint8Array): this {
    this.#reserve(value.length)
    scratch.set(value, this.#length)
    this.#length += value.length
    return this
  }

  finish(): Uint8Array {
    const length = this.#length
    if (length > SLAB_BYTES / 8) return scratch.slice(0, length)
    if (slabUsed + length > SLAB_BYTES) {
      slab = new ArrayBuffer(SLAB_BYTES)
      slabUsed = 0
    }
    const frame = new Uint8Array(slab, slabUsed, length)
    slabUsed += length
    for (let at = 0; at < length; at++) frame[at] = scratch[at] as number
    return frame
  }

  #reserve(count: number): void {
    if (this.#length + count <= scratch.length) return
    const larger = new Uint8Array(Math.max(scratch.length * 2, this.#length + count))
    larger.set(scratch)
    scratch = larger
  }
}

/**
 * Reads the fields of a frame in order. Every method throws `MalformedFrame` if it would read past
 * the end.
 */
export class FrameReader {
  // The bytes are read directly, because creating a `DataView` costs more than reading a small
  // frame.
  readonly #bytes: Uint8Array
  offset = 0

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes
  }

  get remaining(): number {
    return this.#bytes.length - this.offset
  }

  u8(): number {
    return this.#bytes[this.#advance(1)] as number
  }

  u16(): number {
    const at = this.#advance(2)
    return ((this.#bytes[at] as number) << 8) | (this.#bytes[at + 1] as number)
  }

  u32(): number {
    return readU32(this.#bytes, this.#advance(4))
  }

  u64(): number {
    const value = joinWords(this.u32(), this.u32())
    if (!Number.isSafeInteger(value))
      throw new MalformedFrame(`number over 2^53 - 1 at byte ${this.offset - 8}`)
    return value
  }

  text(): string {
    const length = this.u16()
    const start = this.#advance(length)
    try {
      return strictDecoder.decode(this.#bytes.subarray(start, start + length))
    } catch {
      throw new MalformedFrame(`text at byte ${start} is not UTF-8`)
    }
  }

  id(): Incarnation {
    return formatId(this.u32(), this.u32()) as Incarnation
  }

  /** Copies the next bytes. */
  bytes(count: number): Uint8Array {
    const start = this.#advance(count)
    return Uint8Array.prototype.slice.call(this.#bytes, start, start + count)
  }

  /**
   * Skips `length` bytes.
   * @returns the new offset
   */
  skip(length: number): number {
    this.#advance(length)
    return this.offset
  }

  /** Throws if bytes are left over. */
  expectEnd(): void {
    if (this.remaining > 0)
      throw new MalformedFrame(`unexpected data after the frame (bytes: ${this.remaining})`)
  }

  #advance(count: number): number {
    if (this.remaining < count)
      throw new MalformedFrame(`truncated frame of ${this.#bytes.length} bytes`)
    const start = this.offset
    this.offset += count
    return start
  }
}

/** Reads four bytes without a bounds check. */
export function readU32(bytes: Uint8Array, at: number): number {
  const low =
    ((bytes[at + 1] as number) << 16) | ((bytes[at + 2] as number) << 8) | (bytes[at + 3] as number)
  return (bytes[at] as number) * 2 ** 24 + low
}

/**
 * Writes a big-endian u32. It is faster than `Buffer.writeUInt32BE`, which makes six calls to check
 * its arguments.
 */
export function writeU32(bytes: Uint8Array, at: number, value: number): void {
  bytes[at] = value >>> 24
  bytes[at + 1] = value >>> 16
  bytes[at + 2] = value >>> 8
  bytes[at + 3] = value
}

/** Reads a big-endian u64, which is exact up to 2^53. */
export function readU64(bytes: Uint8Array, at: number): number {
  return joinWords(readU32(bytes, at), readU32(bytes, at + 4))
}

/**
 * Combines two 32-bit words into a number. It skips the multiplication if it can, because V8 would
 * store the product as a heap number even if it is small, and would then box every field that holds
 * it.
 */
function joinWords(high: number, low: number): number {
  return high === 0 ? low : high * TWO_32 + low
}

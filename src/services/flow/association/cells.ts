/** A cell is an encoded value with a length prefix. Values are queued and packed as cells. */
import { RingQueue } from '../../../common/base/ring-queue.ts'
import { messagePack } from '../../../common/codec/message-pack.ts'
import { type Codec, type EncodedMessage, NotEncodableError } from '../../../common/ports/codec.ts'
import type { MessageLimits } from '../../../common/ports/flow-port.ts'

/** The size of a cell's length prefix, a big-endian u32. */
export const LENGTH_BYTES = 4
/**
 * Added to `maxMessageValues`, so that a value at the limit can still have a subject and headers.
 */
const EXTRA_VALUES = 80
/** The size from which the codec allocates a separate buffer for a value. */
const LARGE_BYTES = 32 * 1024
/**
 * The most cells to parse from one range, so that a peer cannot force millions of allocations. A
 * valid packet has fewer.
 */
const CELLS_MAX = 512
const CHUNK_BYTES_MIN = 256
const ONE_CELL: Room = { count: 1, bytes: 0 }

/** A byte range that holds one or more cells, including their length prefixes. */
export interface Bytes {
  readonly memory: Uint8Array
  readonly start: number
  readonly end: number
}

/** The remaining capacity, in cells and in bytes. The last cell added may exceed `bytes`. */
export interface Room {
  readonly count: number
  readonly bytes: number
}

/** Why a value cannot be sent. */
export interface Unsendable {
  readonly reason: 'not-encodable' | 'too-complex' | 'too-large'
  readonly detail: string
}

/** Encodes and decodes cells (length-prefixed values), within one node's message limits. */
export class CellCodec {
  readonly #codec: Codec

  constructor({ maxMessageValues }: MessageLimits) {
    this.#codec = messagePack({ maxMessageValues: maxMessageValues + EXTRA_VALUES, converts: true })
  }

  /**
   * Encodes a cell. It shares its buffer with other cells, so copy it to keep it.
   *
   * @throws NotEncodableError
   */
  encode(value: unknown): EncodedMessage {
    const cell = this.#codec.encode(value, LENGTH_BYTES)
    writeLength(cell.memory, cell.start, cell.end)
    return cell
  }

  /** Encodes an application value, or returns why it cannot be sent. */
  tryEncode(value: unknown, limits: MessageLimits): EncodedMessage | Unsendable {
    try {
      const cell = this.encode(value)
      return excessOf(cell, limits) ?? cell
    } catch (error) {
      if (!(error instanceof NotEncodableError)) throw error
      return { reason: error.reason, detail: error.message }
    }
  }

  /**
   * Decodes a cell.
   *
   * @param isLastUse allows a large binary value to share the cell's memory instead of being copied
   * @throws NotDecodableError
   */
  decode({ memory, start, end }: Bytes, isLastUse = false): unknown {
    return this.#codec.decode(
      memory,
      start + LENGTH_BYTES,
      end,
      isLastUse && end - start >= LARGE_BYTES,
    )
  }

  /**
   * Returns the buffer of a large cell from `encode` for reuse. Nothing may read the cell
   * afterwards.
   */
  recycle({ memory, start, end }: Bytes): void {
    if (end - start >= LARGE_BYTES) this.#codec.recycle(memory)
  }
}

/** Returns an error description if an encoded value exceeds a size limit. */
export function excessOf(cell: EncodedMessage, limits: MessageLimits): Unsendable | undefined {
  const { maxMessageBytes, maxMessageValues } = limits
  const bytes = cell.end - cell.start - LENGTH_BYTES
  if (bytes > maxMessageBytes) {
    return {
      reason: 'too-large',
      detail: `the message is ${bytes} bytes, but maxMessageBytes is ${maxMessageBytes}`,
    }
  }
  if (cell.values <= maxMessageValues) return undefined
  const detail =
    `the message has ${cell.values} keys and values, ` +
    `but maxMessageValues is ${maxMessageValues}`
  return { reason: 'too-complex', detail }
}

/** Writes the length prefix of the cell that spans `start` to `end`. */
export function writeLength(memory: Uint8Array, start: number, end: number): void {
  const length = end - start - LENGTH_BYTES
  memory[start] = length >>> 24
  memory[start + 1] = length >>> 16
  memory[start + 2] = length >>> 8
  memory[start + 3] = length
}

function endOfCell(memory: Uint8Array, start: number): number {
  const high = ((memory[start] ?? 0) << 8) | (memory[start + 1] ?? 0)
  const low = ((memory[start + 2] ?? 0) << 8) | (memory[start + 3] ?? 0)
  return start + LENGTH_BYTES + high * 0x1_0000 + low
}

/** Splits a byte range into cells. Returns undefined if their lengths do not add up. */
export function splitCells({ memory, start, end }: Bytes): Bytes[] | undefined {
  const cells: Bytes[] = []
  let at = start
  while (at < end && cells.length < CELLS_MAX)
    cells.push({ memory, start: at, end: (at = endOfCell(memory, at)) })
  return at === end ? cells : undefined
}

/** Copies a byte range into its own buffer, so that the larger source buffer can be collected. */
export function copyOf({ memory, start, end }: Bytes): Bytes {
  return { memory: new Uint8Array(memory.subarray(start, end)), start: 0, end: end - start }
}

/** Copies a byte range into `target` at `offset`. @returns the offset after the copy */
export function copyTo(target: Uint8Array, offset: number, { memory, start, end }: Bytes): number {
  // Copy short ranges in a loop, which is cheaper than creating a subarray.
  if (end - start > 96) target.set(memory.subarray(start, end), offset)
  else for (let at = start; at < end; at++) target[offset + at - start] = memory[at] as number
  return offset + end - start
}

interface Chunk {
  readonly memory: Uint8Array
  start: number
  end: number
  readonly capacity: number
}

/**
 * A queue of encoded values. Small ones are copied into shared chunks, so that memory use stays
 * proportional to the queued bytes.
 */
export class CellQueue {
  length = 0
  bytes = 0
  readonly #chunks = new RingQueue<Chunk>()

  push(cell: Bytes): void {
    const { memory, start, end } = cell
    const size = end - start
    this.length++
    this.bytes += size
    if (size >= LARGE_BYTES) this.#chunks.push({ memory, start, end, capacity: 0 })
    else this.#copyIn(cell)
  }

  /**
   * Adds an immutable cell without copying it, so that several queues can share its memory. Only
   * the last run of adjacent cells may pin a mostly unused buffer: an earlier small run that would
   * do so is copied out.
   */
  share(cell: Bytes): void {
    const { memory, start, end } = cell
    const last = this.#chunks.at(this.#chunks.length - 1)
    if (last?.memory === memory && last.end === start) last.end = end
    else {
      const isSparse = last?.capacity === 0 && 2 * (last.end - last.start) < last.memory.length
      if (isSparse && last.end - last.start < LARGE_BYTES) this.#copyIn(this.#chunks.pop() as Chunk)
      this.#chunks.push({ memory, start, end, capacity: 0 })
    }
    this.length++
    this.bytes += end - start
  }

  /**
   * Removes the first cell, and the following cells that are adjacent in memory and fit in `room`.
   */
  shiftRun(room: Room): Bytes & { readonly count: number } {
    const first = this.#chunks.at(0) as Chunk
    const { memory, start } = first
    let end = start
    let count = 0
    do end = endOfCell(memory, end)
    while (++count < room.count && end < first.end && end - start < room.bytes)
    first.start = end
    if (end === first.end) this.#chunks.shift()
    this.length -= count
    this.bytes -= end - start
    return { memory, start, end, count }
  }

  /** Removes the first cell. The queue must not be empty. */
  shift(): Bytes {
    return this.shiftRun(ONE_CELL)
  }

  *cells(): Iterable<Bytes> {
    for (let index = 0, chunk; (chunk = this.#chunks.at(index)); index++) {
      const { memory, start, end } = chunk
      for (let at = start; at < end;) yield { memory, start: at, end: (at = endOfCell(memory, at)) }
    }
  }

  clear(): void {
    this.#chunks.drain()
    this.length = 0
    this.bytes = 0
  }

  #copyIn(cells: Bytes): void {
    let last = this.#chunks.at(this.#chunks.length - 1)
    if (last === undefined || last.end + cells.end - cells.start > last.capacity) {
      const capacity = Math.min(LARGE_BYTES, Math.max(CHUNK_BYTES_MIN, 2 * this.bytes))
      last = { memory: Buffer.allocUnsafe(capacity), start: 0, end: 0, capacity }
      this.#chunks.push(last)
    }
    last.end = copyTo(last.memory, last.end, cells)
  }
}

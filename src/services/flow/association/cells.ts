/** Cells: encoded values behind their length, so that they are queued and packed as bytes. */
import { RingQueue } from '../../../common/base/ring-queue.ts'
import { messagePack } from '../../../common/codec/message-pack.ts'
import { type Codec, type EncodedMessage, NotEncodableError } from '../../../common/ports/codec.ts'
import type { MessageLimits } from '../../../common/ports/flow-port.ts'

/** The length of a cell is a big-endian u32. */
export const LENGTH_BYTES = 4
/** Room for a subject and headers beside a value at the limit. */
const EXTRA_VALUES = 80
/** From this size on, the codec gives a value memory of its own. */
const LARGE_BYTES = 32 * 1024
/** More than a packet has: a peer must not cause millions of objects with one envelope. */
const CELLS_MAX = 512
const CHUNK_BYTES_MIN = 256
const ONE_CELL: Room = { count: 1, bytes: 0 }

/** A range of bytes: one cell with its length, or several. */
export interface Bytes {
  readonly memory: Uint8Array
  readonly start: number
  readonly end: number
}

/** How much may be added to something. The last cell may exceed the bytes. */
export interface Room {
  readonly count: number
  readonly bytes: number
}

/** Why a value cannot travel. */
export interface Unsendable {
  readonly reason: 'not-encodable' | 'too-complex' | 'too-large'
  readonly detail: string
}

/** Encodes and decodes the cells of one node. */
export class CellCodec {
  readonly #codec: Codec

  constructor({ maxMessageValues }: MessageLimits) {
    this.#codec = messagePack({ maxMessageValues: maxMessageValues + EXTRA_VALUES, converts: true })
  }

  /** The result shares memory with other cells: copy what is kept. @throws NotEncodableError */
  encode(value: unknown): EncodedMessage {
    const cell = this.#codec.encode(value, LENGTH_BYTES)
    writeLength(cell.memory, cell.start, cell.end)
    return cell
  }

  /** Encodes a value of the application. */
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
   * @param isLastUse lets a large binary be a view of the cell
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

  /** Takes back the memory of a cell of `encode` that nothing reads any more. */
  recycle({ memory, start, end }: Bytes): void {
    if (end - start >= LARGE_BYTES) this.#codec.recycle(memory)
  }
}

/** Returns which limit a cell exceeds, if any. */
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

/** Writes the length of the cell that fills a range. */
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

/** Returns the cells that fill a range; undefined if their lengths do not add up. */
export function splitCells({ memory, start, end }: Bytes): Bytes[] | undefined {
  const cells: Bytes[] = []
  let at = start
  while (at < end && cells.length < CELLS_MAX)
    cells.push({ memory, start: at, end: (at = endOfCell(memory, at)) })
  return at === end ? cells : undefined
}

/** Returns a copy that keeps no larger memory alive. */
export function copyOf({ memory, start, end }: Bytes): Bytes {
  return { memory: new Uint8Array(memory.subarray(start, end)), start: 0, end: end - start }
}

/** Copies a range to an offset. @returns the offset behind it */
export function copyTo(target: Uint8Array, offset: number, { memory, start, end }: Bytes): number {
  // A view costs more than a short loop.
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

/** A queue of cells whose memory is proportional to their bytes: small ones are copied together. */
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
   * Adds a cell whose bytes never change, without a copy. Cells that follow each other in memory
   * stay there, shared by all queues. Only the last of them may keep much unused memory alive.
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

  /** Removes as many of the first cells as follow each other in memory and fit; at least one. */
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

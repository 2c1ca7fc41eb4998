/** Reads the records of a log in order, with only a bounded part of the log in memory. */
import type { EntryBlock } from '../../consensus/raft/raft-log.ts'
import { HEAD_BYTES, decodeBody, decodeHead, endOfRecord } from './record.ts'
import type { LogFormat, RecordHead } from './record.ts'

/** A request for bytes of a segment. The result is shorter at the end of the segment. */
export interface SegmentRead {
  /** The number of the segment file, from 0. */
  readonly segment: number
  readonly offset: number
  readonly bytes: number
}

/**
 * A generator that reads segments. It yields each read, and its caller performs the read and
 * resumes it with the bytes.
 */
export type Reading<Result> = Generator<SegmentRead, Result, Uint8Array>

/** An intact record. */
export interface WholeRecord {
  readonly head: RecordHead
  readonly blocks: readonly EntryBlock[]
  readonly offset: number
  /** The offset of the next record. */
  readonly end: number
}

const READ_BYTES = 1_048_576

/** A cursor over the records of one segment. */
export class SegmentReader {
  readonly segment: number
  readonly #format: LogFormat
  #offset: number
  /** The buffered part of the segment, and its offset. */
  #part: Uint8Array = new Uint8Array(0)
  #partOffset = 0
  #isLastPart = false

  constructor(segment: number, offset: number, format: LogFormat) {
    this.segment = segment
    this.#offset = offset
    this.#format = format
  }

  /** Where the next record begins. */
  get offset(): number {
    return this.#offset
  }

  /**
   * Returns the next record, or undefined if it is not intact.
   * @param readBytes how far to read ahead if the record is not in memory
   */
  *next(readBytes: number = READ_BYTES): Reading<WholeRecord | undefined> {
    const offset = this.#offset
    if (!this.#has(HEAD_BYTES)) yield* this.#read(readBytes)
    const head = decodeHead(this.#part, offset - this.#partOffset, this.#format)
    if (head === undefined) return undefined
    const bytes = HEAD_BYTES + head.bodyBytes
    if (!this.#has(bytes)) yield* this.#read(Math.max(readBytes, bytes))
    const blocks = decodeBody(this.#part, offset - this.#partOffset, head, this.#format)
    if (blocks === undefined) return undefined
    const end = endOfRecord(offset, head)
    this.#offset = end
    return { head, blocks, offset, end }
  }

  #has(bytes: number): boolean {
    return this.#isLastPart || this.#offset + bytes <= this.#partOffset + this.#part.length
  }

  *#read(bytes: number): Reading<void> {
    this.#part = yield { segment: this.segment, offset: this.#offset, bytes }
    this.#partOffset = this.#offset
    this.#isLastPart = this.#part.length < bytes
  }
}

/**
 * Returns whether a record was written directly after `before`. If `before` is undefined, returns
 * whether it is the log's first record.
 */
export function follows({ number, previous }: RecordHead, before: RecordHead | undefined): boolean {
  return before === undefined
    ? previous === 0
    : number > before.number && previous === before.checksum
}

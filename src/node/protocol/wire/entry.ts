/**
 * The encoding of an entry, which holds one envelope.
 *
 *     body length u32 | flags u8 | msgId u64 | re u64, if flag 1 | headers, if flag 4
 *       | table of binaries, if flag 16 | body
 *
 * Flag 2: the body is a separate part of the frame, so that large bodies are never copied. Flag 8:
 * the body is the error of a handler, in reply to a request. Flag 16: so are the contents of its
 * large binaries, which the body lacks.
 *
 * Headers are a count u16 of their bytes, then for each a text for its key and one for its value.
 */
import { SEPARATE_PART_BYTES } from '../../../common/codec/bytes/parts.ts'
import type { EnvelopeHeaders, MsgId } from '../../../common/model/envelope.ts'
import type { SeparateBinaries } from '../../../common/ports/codec.ts'
import { FEATURE } from './features.ts'
import { joined, readTable, tableBytes } from './separate-binaries.ts'
import { decodeHeaders } from '../../../common/codec/bytes/headers.ts'
import {
  MalformedFrame,
  readU32,
  readU64,
  writeU32,
} from '../../../common/codec/bytes/frame-bytes.ts'

/** The size of the header of an entry without `re`. */
export const ENTRY_HEADER_BYTES = 13
/** The size of the header of an entry with `re`. */
export const ENTRY_HEADER_WITH_RE_BYTES = 21

const FLAG_RE = 1
const FLAG_SEPARATE_PART = 2
const FLAG_HEADERS = 4
const FLAG_ERROR = 8
/** `encodeDataFrame` sets it: the header of an entry in memory is that of its joined form. */
export const FLAG_BINARIES = 16
const TWO_32 = 2 ** 32

/** The range of an encoded entry in a memory whose bytes must not change any more. */
export interface EncodedEntry {
  readonly memory: Uint8Array
  readonly start: number
  readonly end: number
  /** What the body lacks; absent in nearly every entry. */
  readonly binaries?: SeparateBinaries
}

/** What an entry says of its message. */
export interface EntryMeta {
  readonly msgId: MsgId
  readonly re: MsgId | undefined
  /** The bytes of `encodeHeaders`; undefined for none. */
  readonly headers: Uint8Array | undefined
  /** Whether the body is the error of a handler. */
  readonly isError: boolean
}

/** Returns the bytes that the header needs in front of the body. */
export function headroom(re: MsgId | undefined, headers: Uint8Array | undefined): number {
  const fixed = re === undefined ? ENTRY_HEADER_BYTES : ENTRY_HEADER_WITH_RE_BYTES
  return headers === undefined ? fixed : fixed + headers.length
}

/**
 * Writes the header in front of a body.
 *
 * @param memory holds `headroom` free bytes from `start` on, then the body up to `end`
 */
export function writeEntryHeader(
  memory: Uint8Array,
  start: number,
  end: number,
  { msgId, re, headers, isError }: EntryMeta,
): void {
  const bodyBytes = end - start - headroom(re, headers)
  const partFlag = bodyBytes >= SEPARATE_PART_BYTES ? FLAG_SEPARATE_PART : 0
  const reFlag = re === undefined ? 0 : FLAG_RE
  const headersFlag = headers === undefined ? 0 : FLAG_HEADERS
  writeU32(memory, start, bodyBytes)
  memory[start + 4] = reFlag | partFlag | headersFlag | (isError ? FLAG_ERROR : 0)
  writeU32(memory, start + 5, Math.floor(msgId / TWO_32))
  writeU32(memory, start + 9, msgId >>> 0)
  if (re !== undefined) {
    writeU32(memory, start + 13, Math.floor(re / TWO_32))
    writeU32(memory, start + 17, re >>> 0)
  }
  if (headers !== undefined) memory.set(headers, start + headroom(re, undefined))
}

/** Returns the size of an encoded entry, with its header and all parts. */
export function sizeOf({ start, end, binaries }: EncodedEntry): number {
  const size = end - start
  return binaries === undefined ? size : size + tableBytes(binaries) + binaries.bytes
}

/** Returns the size of the message in an encoded entry. */
export function messageBytes(entry: EncodedEntry): number {
  return entry.end - bodyStart(entry) + (entry.binaries?.bytes ?? 0)
}

/** Returns the offset of the body in the memory of an encoded entry. */
export function bodyStart({ memory, start }: EncodedEntry): number {
  const flags = memory[start + 4] as number
  const behindRe = start + fixedBytes(flags)
  return (flags & FLAG_HEADERS) === 0 ? behindRe : behindRe + headersBytes(memory, behindRe)
}

/** Returns the bytes of a header in front of its headers. */
function fixedBytes(flags: number): number {
  return (flags & FLAG_RE) === 0 ? ENTRY_HEADER_BYTES : ENTRY_HEADER_WITH_RE_BYTES
}

/** Returns the bytes of the headers at `at`, with their count. */
function headersBytes(memory: Uint8Array, at: number): number {
  return 2 + (((memory[at] as number) << 8) | (memory[at + 1] as number))
}

/** Returns the bits of `FEATURE` that a receiver of an encoded entry needs. */
export function neededFeatures({ memory, start }: EncodedEntry): number {
  const flags = memory[start + 4] as number
  if ((flags & (FLAG_HEADERS | FLAG_ERROR)) === 0) return 0
  const headers = (flags & FLAG_HEADERS) === 0 ? 0 : FEATURE.headers
  return headers | ((flags & FLAG_ERROR) === 0 ? 0 : FEATURE.errorReplies)
}

/** Returns whether an encoded entry has `re`. */
export function isReply({ memory, start }: EncodedEntry): boolean {
  return ((memory[start + 4] as number) & FLAG_RE) !== 0
}

/** Returns the body of an encoded entry, with its binaries; they may share memory with it. */
export function wholeBody(entry: EncodedEntry): Uint8Array {
  const body = entry.memory.subarray(bodyStart(entry), entry.end)
  return entry.binaries === undefined ? body : joined(body, entry.binaries)
}

/** Returns the entry for a receiver without `FEATURE.separateBinaries`: a copy, if it has any. */
export function withoutBinaries(entry: EncodedEntry): EncodedEntry {
  if (entry.binaries === undefined) return entry
  const header = entry.memory.subarray(entry.start, bodyStart(entry))
  const body = wholeBody(entry)
  const memory = new Uint8Array(header.length + body.length)
  memory.set(header)
  memory.set(body, header.length)
  writeU32(memory, 0, body.length)
  if (body.length >= SEPARATE_PART_BYTES) memory[4] = (memory[4] as number) | FLAG_SEPARATE_PART
  return { memory, start: 0, end: memory.length }
}

/** Returns how many further parts of its frame an encoded entry takes. */
export function countParts(entry: EncodedEntry): number {
  return (hasSeparatePart(entry) ? 1 : 0) + (entry.binaries?.parts.length ?? 0)
}

/** Returns whether the body of an encoded entry becomes a separate part. */
export function hasSeparatePart({ memory, start }: EncodedEntry): boolean {
  return ((memory[start + 4] as number) & FLAG_SEPARATE_PART) !== 0
}

/** The range of a batch's entries in the parts of its frame. */
export interface EntryRange {
  readonly parts: readonly Uint8Array[]
  /** The entries are in the first part, from `offset` to `end`. */
  readonly offset: number
  readonly end: number
  /** Their bodies and binaries in parts are the `separateParts` parts from `partIndex` on. */
  readonly partIndex: number
  readonly separateParts: number
}

/** Where an entry begins: its header in the first part, and the first of its own parts. */
export interface CursorPosition {
  readonly offset: number
  readonly partIndex: number
}

/** Iterates over the entries of a batch. After `next`, the fields hold the current entry. */
export class EntryCursor {
  #head: Uint8Array
  #offset: number
  #limit: number
  #parts: readonly Uint8Array[]
  #partIndex: number
  #partsEnd: number
  msgId: MsgId = 0
  re: MsgId | undefined = undefined
  /** Only `next` and `readHeaders` read them. */
  headers: EnvelopeHeaders | undefined = undefined
  #headersStart = 0
  #headersBytes = 0
  /** Whether the body is the error of a handler. */
  isError = false
  /** The memory of the body, which is from `start` to `end`. */
  body: Uint8Array
  start = 0
  end = 0
  /** Whether the memory of the body is not shared, so that it can be kept without copying. */
  owned = false
  /** What the body lacks; their memory can be kept. */
  binaries: SeparateBinaries | undefined = undefined

  constructor({ parts, offset, end, partIndex, separateParts }: EntryRange) {
    this.#head = parts[0] as Uint8Array
    this.#offset = offset
    this.#limit = end
    this.#parts = parts
    this.#partIndex = partIndex
    this.#partsEnd = partIndex + separateParts
    this.body = this.#head
  }

  /** Returns a cursor on the same next entry, which moves independently. */
  clone(): EntryCursor {
    return new EntryCursor({
      parts: [this.#head, ...this.#parts.slice(this.#partIndex, this.#partsEnd)],
      offset: this.#offset,
      end: this.#limit,
      partIndex: 1,
      separateParts: this.#partsEnd - this.#partIndex,
    })
  }

  /** The position of the next entry, for `copyRange`. */
  get position(): CursorPosition {
    return { offset: this.#offset, partIndex: this.#partIndex }
  }

  /**
   * Returns a copy of the entries from one position up to another, or up to the last one. It shares
   * the parts that the transport has given up, and no memory with other entries.
   */
  copyRange(from: CursorPosition, to?: CursorPosition): EntryRange {
    const { offset, partIndex } = to ?? { offset: this.#limit, partIndex: this.#partsEnd }
    const head = Uint8Array.prototype.slice.call(this.#head, from.offset, offset)
    const rest = this.#parts.slice(from.partIndex, partIndex).map(ownedPart)
    const separateParts = rest.length
    return { parts: [head, ...rest], offset: 0, end: head.length, partIndex: 1, separateParts }
  }

  /** The size of the message. */
  get messageBytes(): number {
    return this.end - this.start + (this.binaries?.bytes ?? 0)
  }

  /** The size of the message with the headers of its envelope. */
  get envelopeBytes(): number {
    return this.messageBytes + this.#headersBytes
  }

  /** Returns the body with its binaries; it may share memory with what arrived. */
  wholeBody(): Uint8Array {
    const body = this.body.subarray(this.start, this.end)
    return this.binaries === undefined ? body : joined(body, this.binaries)
  }

  /** Copies the remaining entries out of borrowed memory, so that they outlive the callback. */
  copyBorrowed(): void {
    if (!isOwned(this.#head)) {
      this.#head = Uint8Array.prototype.slice.call(this.#head, this.#offset, this.#limit)
      this.#limit = this.#head.length
      this.#offset = 0
    }
    const rest = this.#parts.slice(this.#partIndex, this.#partsEnd)
    this.#parts = rest.map(ownedPart)
    this.#partIndex = 0
    this.#partsEnd = rest.length
    this.body = this.#head
  }

  /** @throws MalformedFrame if the bytes are not an entry */
  next(): void {
    this.skip()
    if (this.#headersBytes > 0) this.readHeaders()
  }

  /** Decodes the headers of the current entry, if any. @throws MalformedFrame */
  readHeaders(): void {
    const [start, bytes] = [this.#headersStart, this.#headersBytes]
    if (bytes > 0) this.headers = decodeHeaders(this.#head, start + 2, start + bytes)
  }

  /**
   * Does what `next` does without the headers. They may take a hundred times as long as the rest:
   * entries that are only passed must not be read with them.
   *
   * @throws MalformedFrame
   */
  skip(): void {
    const head = this.#head
    const at = this.#offset
    if (at + ENTRY_HEADER_BYTES > this.#limit) throw new MalformedFrame('truncated entry')
    const length = readU32(head, at)
    const flags = head[at + 4] as number
    this.msgId = readU64(head, at + 5)
    let start = at + ENTRY_HEADER_BYTES
    this.re = undefined
    if ((flags & FLAG_RE) !== 0) {
      if (at + ENTRY_HEADER_WITH_RE_BYTES > this.#limit) throw new MalformedFrame('truncated entry')
      this.re = readU64(head, start)
      start = at + ENTRY_HEADER_WITH_RE_BYTES
    }
    this.isError = (flags & FLAG_ERROR) !== 0
    this.headers = undefined
    this.#headersBytes = 0
    if ((flags & FLAG_HEADERS) !== 0) start = this.#passHeaders(start)
    this.binaries = undefined
    if ((flags & FLAG_BINARIES) !== 0) this.#readWithBinaries(flags, length, start)
    else this.#readBody(flags, length, start)
    if (!Number.isSafeInteger(this.msgId) || !Number.isSafeInteger(this.re ?? 0)) {
      throw new MalformedFrame('the msgId or re field of an envelope exceeds 2^53 - 1')
    }
  }

  /** @returns the offset behind them */
  #passHeaders(start: number): number {
    const head = this.#head
    if (start + 2 > this.#limit) throw new MalformedFrame('truncated headers')
    const end = start + headersBytes(head, start)
    if (end > this.#limit) throw new MalformedFrame('truncated headers')
    this.#headersStart = start
    this.#headersBytes = end - start
    return end
  }

  #readWithBinaries(flags: number, length: number, start: number): void {
    const table = readTable(this.#head, start, this.#limit, length)
    this.#readBody(flags, length, table.end)
    const from = this.#partIndex
    const to = from + table.offsets.length
    if (to > this.#partsEnd)
      throw new MalformedFrame('the frame part that holds a binary value is missing')
    this.#partIndex = to
    const parts = this.#parts.slice(from, to).map(ownedPart)
    const bytes = parts.reduce((sum, part) => sum + part.length, 0)
    this.binaries = { parts, offsets: table.offsets, bytes }
  }

  #readBody(flags: number, length: number, start: number): void {
    if ((flags & FLAG_SEPARATE_PART) !== 0) this.#readSeparateBody(length, start)
    else this.#readInlineBody(length, start)
  }

  #readInlineBody(length: number, start: number): void {
    if (start + length > this.#limit) throw new MalformedFrame('truncated body')
    this.body = this.#head
    this.start = start
    this.end = start + length
    this.owned = false
    this.#offset = this.end
  }

  #readSeparateBody(length: number, next: number): void {
    const part = this.#partIndex < this.#partsEnd ? this.#parts[this.#partIndex++] : undefined
    if (part?.length !== length)
      throw new MalformedFrame('the frame part that holds a message is missing or the wrong size')
    this.body = part
    this.start = 0
    this.end = length
    this.owned = isOwned(part)
    this.#offset = next
  }
}

function ownedPart(part: Uint8Array): Uint8Array {
  return isOwned(part) ? part : Uint8Array.from(part)
}

/** The transport port gives up parts of this size; it only lends smaller ones. */
function isOwned(part: Uint8Array): boolean {
  return part.length >= SEPARATE_PART_BYTES
}

/** Reads the header that `writeEntryHeader` wrote. */
export function readEntryHeader(entry: EncodedEntry): {
  readonly msgId: MsgId
  readonly re?: MsgId
  readonly headers?: EnvelopeHeaders
} {
  const { memory, start } = entry
  const flags = memory[start + 4] as number
  const msgId = readU64(memory, start + 5)
  const re = (flags & FLAG_RE) === 0 ? undefined : readRe(memory, start)
  const headersAt = start + fixedBytes(flags)
  const headers =
    (flags & FLAG_HEADERS) === 0
      ? undefined
      : decodeHeaders(memory, headersAt + 2, headersAt + headersBytes(memory, headersAt))
  const ids = re === undefined ? { msgId } : { msgId, re }
  return headers === undefined ? ids : Object.assign(ids, { headers })
}

/** Returns whether the body of an encoded entry is the error of a handler. */
export function isErrorReply({ memory, start }: EncodedEntry): boolean {
  return ((memory[start + 4] as number) & FLAG_ERROR) !== 0
}

function readRe(memory: Uint8Array, start: number): MsgId {
  return readU64(memory, start + 13)
}

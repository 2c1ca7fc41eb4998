/**
 * The encoding of an entry, which holds one envelope.
 *
 *     body length u32 | flags u8 | msgId u64 | re u64, if flag 1 | headers, if flag 4
 *       | table of binaries, if flag 16 | body
 *
 * - Flag 2: the body is a separate part of the frame, so that large bodies are never copied.
 * - Flag 8: the body is an error reply to a request.
 * - Flag 16: large binary values are cut out of the body, and sent as separate parts.
 *
 * Headers are a u16 byte count, then a key text and a value text for each header.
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

/** The header size of an entry that is not a reply. */
export const ENTRY_HEADER_BYTES = 13
/** The header size of a reply, which adds the `re` field. */
export const ENTRY_HEADER_WITH_RE_BYTES = 21

const FLAG_RE = 1
const FLAG_SEPARATE_PART = 2
const FLAG_HEADERS = 4
const FLAG_ERROR = 8
/**
 * Entry flag: large binary values travel as separate frame parts. Only `encodeDataFrame` sets it,
 * so the stored header never has it.
 */
export const FLAG_BINARIES = 16
const TWO_32 = 2 ** 32

/** An encoded entry, as a byte range of `memory`. The bytes must not be modified. */
export interface EncodedEntry {
  readonly memory: Uint8Array
  readonly start: number
  readonly end: number
  /** Large binary values that were cut out of the body. Rarely present. */
  readonly binaries?: SeparateBinaries
}

/** The metadata in an entry's header. */
export interface EntryMeta {
  readonly msgId: MsgId
  readonly re: MsgId | undefined
  /** The output of `encodeHeaders`; undefined if there are no headers. */
  readonly headers: Uint8Array | undefined
  /** Whether the body is an error reply. */
  readonly isError: boolean
}

/** Returns how many bytes to reserve for the header before the body. */
export function headroom(re: MsgId | undefined, headers: Uint8Array | undefined): number {
  const fixed = re === undefined ? ENTRY_HEADER_BYTES : ENTRY_HEADER_WITH_RE_BYTES
  return headers === undefined ? fixed : fixed + headers.length
}

/**
 * Writes an entry's header into the space reserved before its body.
 *
 * @param memory has `headroom` free bytes at `start`, followed by the body up to `end`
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

/** Returns the size of the fixed fields that precede the envelope's `headers`. */
function fixedBytes(flags: number): number {
  return (flags & FLAG_RE) === 0 ? ENTRY_HEADER_BYTES : ENTRY_HEADER_WITH_RE_BYTES
}

/** Returns the size of the envelope's `headers` at offset `at`, including the length prefix. */
function headersBytes(memory: Uint8Array, at: number): number {
  return 2 + (((memory[at] as number) << 8) | (memory[at + 1] as number))
}

/** Returns the `FEATURE` bits that a receiver must support to accept this entry. */
export function neededFeatures({ memory, start }: EncodedEntry): number {
  const flags = memory[start + 4] as number
  if ((flags & (FLAG_HEADERS | FLAG_ERROR)) === 0) return 0
  const headers = (flags & FLAG_HEADERS) === 0 ? 0 : FEATURE.headers
  return headers | ((flags & FLAG_ERROR) === 0 ? 0 : FEATURE.errorReplies)
}

export function isReply({ memory, start }: EncodedEntry): boolean {
  return ((memory[start + 4] as number) & FLAG_RE) !== 0
}

/**
 * Returns an entry's body with any separate binary values put back in. The result may share memory
 * with the entry.
 */
export function wholeBody(entry: EncodedEntry): Uint8Array {
  const body = entry.memory.subarray(bodyStart(entry), entry.end)
  return entry.binaries === undefined ? body : joined(body, entry.binaries)
}

/**
 * Inlines an entry's separate binary values into a copy, for a receiver without
 * `FEATURE.separateBinaries`. Other entries are returned unchanged.
 */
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

/** Returns how many extra frame parts an entry needs. */
export function countParts(entry: EncodedEntry): number {
  return (hasSeparatePart(entry) ? 1 : 0) + (entry.binaries?.parts.length ?? 0)
}

/** Returns whether an entry's body is sent as a separate frame part. */
export function hasSeparatePart({ memory, start }: EncodedEntry): boolean {
  return ((memory[start + 4] as number) & FLAG_SEPARATE_PART) !== 0
}

/** The location of a batch's entries within a multipart frame. */
export interface EntryRange {
  readonly parts: readonly Uint8Array[]
  /** The entries are in the first part, from `offset` to `end`. */
  readonly offset: number
  readonly end: number
  /** The index in `parts` of the batch's first separate body or binary value. */
  readonly partIndex: number
  readonly separateParts: number
}

/** Where an entry begins: the offset of its header, and the index of its first separate part. */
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
  /** The envelope's headers. `next` and `readHeaders` decode them, and `skip` does not. */
  headers: EnvelopeHeaders | undefined = undefined
  #headersStart = 0
  #headersBytes = 0
  /** Whether the body is an error reply. */
  isError = false
  /** The buffer that holds the body, from `start` to `end`. */
  body: Uint8Array
  start = 0
  end = 0
  /** Whether `body` has its own buffer, which can be kept without copying. */
  owned = false
  /** Large binary values that were cut out of the body. They can be kept without copying. */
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

  /** Returns an independent cursor at the same position. */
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
   * Copies the entries between two positions; `to` defaults to the end of the batch. Large parts,
   * which the transport has handed over, are reused. The copy shares no memory with other entries.
   */
  copyRange(from: CursorPosition, to?: CursorPosition): EntryRange {
    const { offset, partIndex } = to ?? { offset: this.#limit, partIndex: this.#partsEnd }
    const head = Uint8Array.prototype.slice.call(this.#head, from.offset, offset)
    const rest = this.#parts.slice(from.partIndex, partIndex).map(ownedPart)
    const separateParts = rest.length
    return { parts: [head, ...rest], offset: 0, end: head.length, partIndex: 1, separateParts }
  }

  get messageBytes(): number {
    return this.end - this.start + (this.binaries?.bytes ?? 0)
  }

  /** The size of the message plus its envelope's headers. */
  get envelopeBytes(): number {
    return this.messageBytes + this.#headersBytes
  }

  /**
   * Returns the body with any separate binary values put back in. The result may share memory with
   * the frame.
   */
  wholeBody(): Uint8Array {
    const body = this.body.subarray(this.start, this.end)
    return this.binaries === undefined ? body : joined(body, this.binaries)
  }

  /**
   * Copies the remaining entries out of the transport's buffers, which are valid only during its
   * callback.
   */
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

  /** Moves to the next entry. @throws MalformedFrame if it is invalid */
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
   * Like `next`, but does not decode the envelope's headers, which can take a hundred times as long
   * as the rest. Use it to skip entries.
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

  /** Skips the envelope's headers. @returns the offset after them */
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

/**
 * Returns whether a received part may be kept. Transports hand over large parts, but reuse the
 * memory of small ones.
 */
function isOwned(part: Uint8Array): boolean {
  return part.length >= SEPARATE_PART_BYTES
}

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

export function isErrorReply({ memory, start }: EncodedEntry): boolean {
  return ((memory[start + 4] as number) & FLAG_ERROR) !== 0
}

function readRe(memory: Uint8Array, start: number): MsgId {
  return readU64(memory, start + 13)
}

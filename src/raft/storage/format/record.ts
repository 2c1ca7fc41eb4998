/**
 * The encoding of a record, which is one write to the log. Entries, truncations, terms and votes
 * all go into the same sequence of records.
 *
 *     head   magic        u32
 *            number       u64   grows with each write
 *            previous     u32   the checksum of the head before it
 *            term         u64   ┐ the current ones, so that a damaged record hides no vote
 *            votedFor     u32   ┘ 0xFFFFFFFF: none
 *            truncateFrom u64   0: nothing
 *            previousTerm u64   of the entry before the first block; 0 without blocks
 *            lastTerm     u64   ┐ the last entry of the log after this write
 *            lastIndex    u64   ┘
 *            recoverTerm  u64   ┐ what may have been acknowledged; 0 unless recovering
 *            recoverIndex u64   ┘
 *            bodyBytes    u32
 *            bodyChecksum u32
 *            checksum     u32   of the head up to here
 *     body   per block: u64 term | u64 first | u32 count | u32 length | its entries
 *
 * Numbers are big-endian. A record begins at a multiple of 8 bytes, so that a scan can find it
 * after a damaged record.
 */
import type { EntryBlock, LogPosition } from '../../consensus/raft/raft-log.ts'
import type { Checksum } from '../../../common/codec/bytes/checksum.ts'
import type { LogWrite } from '../../consensus/log/saved-state.ts'
import { decodeBlock } from '../../consensus/log/block.ts'
import { getUint64, setUint64 } from '../../consensus/log/uint64.ts'

/** The checksum parameters of one log. */
export interface LogFormat {
  readonly checksum: Checksum
  /**
   * A random 32-bit start value for the checksums. Records of another log therefore do not
   * validate, even if an entry contains them.
   */
  readonly logId: number
}

const MAGIC = 0x72_78_6c_31
/** The size of a record's head. */
export const HEAD_BYTES = 88
const BLOCK_HEAD_BYTES = 24
const NO_VOTE = 0xff_ff_ff_ff
const ALIGNMENT = 8

/** The head of a record. */
export interface RecordHead {
  readonly number: number
  readonly previous: number
  readonly term: number
  readonly votedFor: number | undefined
  readonly truncateFrom: number | undefined
  readonly previousTerm: number
  readonly last: LogPosition
  readonly recovering: LogPosition | undefined
  readonly bodyBytes: number
  readonly bodyChecksum: number
  /** The checksum of this head, which the next record stores as `previous`. */
  readonly checksum: number
}

/** An encoded record, as the chunks that are written to the file in order. */
export interface EncodedRecord {
  readonly parts: readonly Uint8Array[]
  /** The total size, including padding. */
  readonly bytes: number
  readonly checksum: number
}

/** The content of a record. */
export type RecordContent = Omit<LogWrite, 'number' | 'isRestart'>

/**
 * Encodes a write. The entries are not copied.
 *
 * @param number the record's number. It keeps counting across restarts, unlike the number of a
 *   `LogWrite`
 * @param previous the checksum of the record before it; 0 for the first one
 */
export function encodeRecord(
  { term, votedFor, truncateFrom, previousTerm, recovering, blocks, last }: RecordContent,
  number: number,
  previous: number,
  { checksum, logId }: LogFormat,
): EncodedRecord {
  // Put all heads and the padding in one buffer, because an allocation costs more than filling them
  // all.
  const memory = new ArrayBuffer(HEAD_BYTES + BLOCK_HEAD_BYTES * blocks.length + ALIGNMENT)
  const view = new DataView(memory)
  const head = new Uint8Array(memory, 0, HEAD_BYTES)
  const parts: Uint8Array[] = [head]
  let at = HEAD_BYTES
  let bodyBytes = 0
  let bodyChecksum = logId
  for (const block of blocks) {
    const blockHead = writeBlockHead(view, at, block)
    parts.push(blockHead, block.bytes)
    at += BLOCK_HEAD_BYTES
    bodyBytes += BLOCK_HEAD_BYTES + block.bytes.length
    bodyChecksum = checksum(block.bytes, checksum(blockHead, bodyChecksum))
  }
  view.setUint32(0, MAGIC)
  setUint64(view, 4, number)
  view.setUint32(12, previous)
  setUint64(view, 16, term)
  view.setUint32(24, votedFor ?? NO_VOTE)
  setUint64(view, 28, truncateFrom ?? 0)
  setUint64(view, 36, previousTerm)
  setUint64(view, 44, last.term)
  setUint64(view, 52, last.index)
  setUint64(view, 60, recovering?.term ?? 0)
  setUint64(view, 68, recovering?.index ?? 0)
  view.setUint32(76, bodyBytes)
  view.setUint32(80, bodyChecksum)
  const headChecksum = checksum(head.subarray(0, HEAD_BYTES - 4), logId)
  view.setUint32(HEAD_BYTES - 4, headChecksum)
  const bytes = aligned(HEAD_BYTES + bodyBytes)
  parts.push(new Uint8Array(memory, at, bytes - HEAD_BYTES - bodyBytes))
  return { parts, bytes, checksum: headChecksum }
}

function writeBlockHead(view: DataView, at: number, block: EntryBlock): Uint8Array {
  setUint64(view, at, block.term)
  setUint64(view, at + 8, block.first)
  view.setUint32(at + 16, block.count)
  view.setUint32(at + 20, block.bytes.length)
  return new Uint8Array(view.buffer, at, BLOCK_HEAD_BYTES)
}

/** Decodes the head at `offset`, or returns undefined if there is no intact head. */
export function decodeHead(
  bytes: Uint8Array,
  offset: number,
  { checksum, logId }: LogFormat,
): RecordHead | undefined {
  if (offset + HEAD_BYTES > bytes.length) return undefined
  const view = new DataView(bytes.buffer, bytes.byteOffset + offset, HEAD_BYTES)
  if (view.getUint32(0) !== MAGIC) return undefined
  const found = view.getUint32(HEAD_BYTES - 4)
  if (checksum(bytes.subarray(offset, offset + HEAD_BYTES - 4), logId) !== found) return undefined
  const votedFor = view.getUint32(24)
  // The checksum matches, so these fields are the safe integers that were written.
  const integerAt = (position: number): number => getUint64(view, position) ?? 0
  const recovering = { term: integerAt(60), index: integerAt(68) }
  return {
    number: integerAt(4),
    previous: view.getUint32(12),
    term: integerAt(16),
    votedFor: votedFor === NO_VOTE ? undefined : votedFor,
    truncateFrom: integerAt(28) || undefined,
    previousTerm: integerAt(36),
    last: { term: integerAt(44), index: integerAt(52) },
    recovering: recovering.index === 0 ? undefined : recovering,
    bodyBytes: view.getUint32(76),
    bodyChecksum: view.getUint32(80),
    checksum: found,
  }
}

/** Decodes the blocks of the record at `offset`, or returns undefined if its body is damaged. */
export function decodeBody(
  bytes: Uint8Array,
  offset: number,
  { bodyBytes, bodyChecksum }: RecordHead,
  { checksum, logId }: LogFormat,
): readonly EntryBlock[] | undefined {
  const start = offset + HEAD_BYTES
  if (start + bodyBytes > bytes.length) return undefined
  const body = bytes.subarray(start, start + bodyBytes)
  if (checksum(body, logId) !== bodyChecksum) return undefined
  const view = new DataView(body.buffer, body.byteOffset, body.length)
  const blocks: EntryBlock[] = []
  for (let at = 0; at < body.length;) {
    if (at + BLOCK_HEAD_BYTES > body.length) return undefined
    const end = at + BLOCK_HEAD_BYTES + view.getUint32(at + 20)
    const entries = body.subarray(at + BLOCK_HEAD_BYTES, end)
    const count = view.getUint32(at + 16)
    if (end > body.length) return undefined
    const [term, first] = [getUint64(view, at), getUint64(view, at + 8)]
    if (term === undefined || first === undefined) return undefined
    const block = decodeBlock(term, first, count, entries)
    if (block === undefined) return undefined
    blocks.push(block)
    at = end
  }
  return blocks
}

/** Returns where the next record begins. */
export function endOfRecord(offset: number, { bodyBytes }: RecordHead): number {
  return offset + aligned(HEAD_BYTES + bodyBytes)
}

/** Returns the first position at or after `offset` where a head may begin, or -1. */
export function findHead(bytes: Uint8Array, offset: number): number {
  let found = bytes.indexOf(MAGIC >>> 24, offset)
  while (found >= 0 && found % ALIGNMENT !== 0) found = bytes.indexOf(MAGIC >>> 24, found + 1)
  return found
}

function aligned(bytes: number): number {
  return Math.ceil(bytes / ALIGNMENT) * ALIGNMENT
}

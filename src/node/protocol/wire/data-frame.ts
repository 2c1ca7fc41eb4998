/** Encodes batches of entries as a DATA frame. */
import { writeU32 } from '../../../common/codec/bytes/frame-bytes.ts'
import { type EncodedEntry, FLAG_BINARIES, bodyStart, countParts } from './entry.ts'
import { hasSeparatePart } from './entry.ts'
import { tableBytes, writeTable } from './separate-binaries.ts'
import { type Acknowledgement, FRAME_TYPE } from './frames.ts'
import type { Pid } from '../../../common/model/pid.ts'

/** The size of the frame's type byte, which precedes the batches. */
export const DATA_HEADER_BYTES = 1
export const BATCH_HEADER_BYTES = 41
/** The size of a piggybacked acknowledgement, which follows the batch header. */
const ACKNOWLEDGEMENT_BYTES = 16
/** Batch flag: the receiver must acknowledge without delay. */
export const BATCH_URGENT = 1
/** Batch flag: a piggybacked acknowledgement for the reverse direction follows the header. */
export const BATCH_ACKNOWLEDGES = 2
const TWO_32 = 2 ** 32

/** Consecutive entries of one session, to be encoded. */
export interface OutgoingBatch {
  readonly pid: Pid
  readonly epoch: number
  readonly toEpoch: number
  readonly settled: number
  /** The sequence number of the first entry. */
  readonly first: number
  /** Never empty. */
  readonly entries: readonly EncodedEntry[]
  /** The sum of `inlineBytes` over all entries. */
  readonly inlineSize: number
  /** The sum of `countParts` over all entries. */
  readonly separateParts: number
  /** Whether the acknowledgement must not be delayed. */
  readonly urgent: boolean
  /**
   * A piggybacked acknowledgement for the reverse direction. Requires the feature
   * `acknowledgements`.
   */
  readonly acknowledges: Acknowledgement | undefined
}

/** Returns how many bytes an entry takes in the first part of a multipart frame. */
export function inlineBytes(entry: EncodedEntry): number {
  const { start, end, binaries } = entry
  const bytes = (hasSeparatePart(entry) ? bodyStart(entry) : end) - start
  return binaries === undefined ? bytes : bytes + tableBytes(binaries)
}

/**
 * Encodes batches as one multipart DATA frame. Small entries are copied into the first part,
 * because each part adds to the cost of a send. Large bodies become separate parts without copying.
 *
 * @param batches at least one; the batches of each session must be in order
 */
export function encodeDataFrame(batches: readonly OutgoingBatch[]): Uint8Array[] {
  let size = DATA_HEADER_BYTES
  for (const { inlineSize, acknowledges } of batches) {
    size += BATCH_HEADER_BYTES + inlineSize
    if (acknowledges !== undefined) size += ACKNOWLEDGEMENT_BYTES
  }
  const head = Buffer.allocUnsafe(size)
  const parts: Uint8Array[] = [head]
  head[0] = FRAME_TYPE.data
  let offset = DATA_HEADER_BYTES
  for (const batch of batches) {
    writeBatchHeader(head, offset, batch)
    offset += BATCH_HEADER_BYTES
    const { acknowledges } = batch
    if (acknowledges !== undefined) offset = writeAcknowledgement(head, offset, acknowledges)
    offset = writeEntries(head, offset, batch, parts)
  }
  return parts
}

function writeBatchHeader(head: Buffer, offset: number, batch: OutgoingBatch): void {
  writeU32(head, offset, batch.pid)
  writeU32(head, offset + 4, batch.epoch)
  writeU32(head, offset + 8, batch.toEpoch)
  writeU32(head, offset + 12, Math.floor(batch.settled / TWO_32))
  writeU32(head, offset + 16, batch.settled >>> 0)
  writeU32(head, offset + 20, Math.floor(batch.first / TWO_32))
  writeU32(head, offset + 24, batch.first >>> 0)
  writeU32(head, offset + 28, batch.entries.length)
  writeU32(head, offset + 32, batch.inlineSize)
  writeU32(head, offset + 36, batch.separateParts)
  const acknowledges = batch.acknowledges === undefined ? 0 : BATCH_ACKNOWLEDGES
  head[offset + 40] = (batch.urgent ? BATCH_URGENT : 0) | acknowledges
}

/** @returns the offset after the written bytes */
function writeAcknowledgement(head: Buffer, offset: number, acknowledges: Acknowledgement): number {
  const { epoch, toEpoch, settled } = acknowledges
  writeU32(head, offset, epoch)
  writeU32(head, offset + 4, toEpoch)
  writeU32(head, offset + 8, Math.floor(settled / TWO_32))
  writeU32(head, offset + 12, settled >>> 0)
  return offset + ACKNOWLEDGEMENT_BYTES
}

/**
 * Copies a batch's entries into `head`. Entries that are adjacent in memory are copied in one call.
 */
function writeEntries(
  head: Uint8Array,
  from: number,
  { entries, separateParts }: OutgoingBatch,
  parts: Uint8Array[],
): number {
  let offset = from
  for (let index = 0; index < entries.length;) {
    const first = entries[index++] as EncodedEntry
    const { memory, start } = first
    let { end } = first
    if (first.binaries !== undefined) {
      offset = writeWithBinaries(head, offset, first, parts)
      continue
    }
    if (separateParts > 0 && hasSeparatePart(first)) {
      end = bodyStart(first)
      parts.push(memory.subarray(end, first.end))
    } else {
      for (; index < entries.length; index++) {
        const next = entries[index] as EncodedEntry
        if (next.memory !== memory || next.start !== end) break
        if (separateParts > 0 && countParts(next) > 0) break
        end = next.end
      }
    }
    head.set(memory.subarray(start, end), offset)
    offset += end - start
  }
  return offset
}

/**
 * Writes an entry whose large binary values travel as separate frame parts.
 * @returns the next offset
 */
function writeWithBinaries(
  head: Uint8Array,
  offset: number,
  entry: EncodedEntry,
  parts: Uint8Array[],
): number {
  const { memory, start, end, binaries } = entry
  if (binaries === undefined) return offset
  const bodyAt = bodyStart(entry)
  const tableAt = offset + bodyAt - start
  head.set(memory.subarray(start, bodyAt), offset)
  head[offset + 4] = (head[offset + 4] as number) | FLAG_BINARIES
  const behindTable = writeTable(head, tableAt, binaries)
  const body = memory.subarray(bodyAt, end)
  const isSeparate = hasSeparatePart(entry)
  if (isSeparate) parts.push(body)
  else head.set(body, behindTable)
  parts.push(...binaries.parts)
  return isSeparate ? behindTable : behindTable + body.length
}

/** Reads entries of a log that are no longer in memory. */
import type { LogFormat, RecordHead } from './record.ts'
import { type Reading, SegmentReader, follows } from './segment-reader.ts'
import type { LogIndex } from './log-index.ts'
import { type EntryBlock, type Index, lastIndexOf } from '../../consensus/raft/raft-log.ts'

/** An entry may lie up to this many bytes after the start of its region. */
const SEARCH_BYTES = 65_536

/**
 * Reads blocks, starting with the one that holds the entry `from`: up to `bytesMax` bytes, but at
 * least one block. Returns no block if the entry cannot be read.
 */
export function* readBlocks(
  index: LogIndex,
  from: Index,
  bytesMax: number,
  format: LogFormat,
): Reading<readonly EntryBlock[]> {
  const blocks: EntryBlock[] = []
  let [bytes, expected] = [0, from]
  let number = index.find(from)
  let reader: SegmentReader | undefined
  let before: RecordHead | undefined
  for (let region = index.at(number); region !== undefined; region = index.at(++number)) {
    const { segment, offset } = region.place
    if (reader?.segment !== segment) {
      reader = new SegmentReader(segment, offset, format)
      before = undefined
    }
    const next = index.at(number + 1)
    const end = next?.place.segment === segment ? next.place.offset : Infinity
    while (reader.offset < end) {
      const record = yield* reader.next(Math.max(0, bytesMax - bytes) + SEARCH_BYTES)
      // Stop at a break in the chain of records, because a reused segment may have stale records
      // after its last one.
      if (record === undefined || (before !== undefined && !follows(record.head, before))) break
      before = record.head
      for (const block of record.blocks) {
        // Skip blocks before the wanted entry, and truncated blocks, whose replacements are in a
        // later region.
        if (block.first >= (next?.first ?? Infinity) || lastIndexOf(block) < expected) continue
        const isNext = blocks.length === 0 ? block.first <= expected : block.first === expected
        bytes += block.bytes.length
        if (!isNext || (bytes > bytesMax && blocks.length > 0)) return blocks
        blocks.push(block)
        expected = lastIndexOf(block) + 1
      }
    }
  }
  return blocks
}

/**
 * Reads a log at startup, and distinguishes a torn last write from corruption.
 *
 * A record is written only when the previous record is durable. So any record after a broken one
 * proves that the broken one was once durable:
 *
 *     record 7 | record 8 is broken | nothing whole    torn: it was never acknowledged
 *     record 7 | record 8 is broken | record 9         damaged: it may have been acknowledged
 *
 * A torn write is discarded. A replica with a damaged log is `recovering`: it may have acknowledged
 * entries that it no longer has (Alagappan et al., "Protocol-Aware Recovery for Consensus-Based
 * Storage", FAST 2018).
 *
 * New records start at the broken one, and may overwrite that proof. So the caller saves a
 * checkpoint before it writes. If a later start finds that the log ends before the checkpoint, the
 * log is damaged too.
 *
 * Compaction deletes old segments, so the log begins wherever its first record says. It restarts at
 * a record whose entries do not continue the previous ones, which happens after a leader's snapshot
 * was installed.
 */
import { areForeign, originOf } from '../../consensus/raft/origin.ts'
import { HEAD_BYTES, decodeHead, endOfRecord, findHead } from './record.ts'
import type { LogFormat, RecordHead } from './record.ts'
import { LogIndex, type RecordPlace } from './log-index.ts'
import { type LogPosition, RaftLog, type Term, isAsNew } from '../../consensus/raft/raft-log.ts'
import { type Reading, SegmentReader, type WholeRecord, follows } from './segment-reader.ts'
import type { Pid } from '../../../common/model/pid.ts'
import type { SnapshotHead } from '../../consensus/log/snapshot-bytes.ts'
import { type Membership, membershipOf } from '../../consensus/raft/membership.ts'

/** The end of the log at the replica's last start. It reveals a later loss of records. */
export interface LogCheckpoint {
  /** The number of the last record. A log that no longer reaches this number is damaged. */
  readonly number: number
  readonly term: Term
  readonly votedFor: Pid | undefined
  /** The last position that the replica may have acknowledged. */
  readonly acknowledged: LogPosition
}

/** The checkpoint of a new log. */
export const NO_CHECKPOINT: LogCheckpoint = {
  number: 0,
  term: 0,
  votedFor: undefined,
  acknowledged: { term: 0, index: 0 },
}

/** Where the last record of a log is. */
export interface LastRecord {
  readonly offset: number
  readonly bytes: number
  /**
   * Whether the record is a seal: an empty record that only proves that its predecessor is durable.
   */
  readonly isSeal: boolean
}

/** A segment file that has been truncated. */
export interface CutSegment {
  readonly segment: number
  /** The size that the file must have had at least. */
  readonly bytes: number
}

/** The result of reading a log at startup. */
export interface RecoveredLog {
  /** The entries, with all truncations applied. */
  readonly log: RaftLog
  readonly index: LogIndex
  readonly term: Term
  readonly votedFor: Pid | undefined
  /** The last position that the replica may have acknowledged, if the log is damaged. */
  readonly recovering: LogPosition | undefined
  /** The place and the number of the next record. */
  readonly end: RecordPlace
  readonly nextNumber: number
  /** The checksum of the last intact record; 0 if there is none. */
  readonly previous: number
  /** The last record, which is in the segment of `end`. Nothing proves that it is durable. */
  readonly lastRecord: LastRecord | undefined
  /**
   * Whether the snapshot belongs to a different group than the log, which makes the folder
   * unusable.
   */
  readonly isSnapshotForeign: boolean
  /** The segments that are provably truncated, from the segment of `end` on. */
  readonly cuts: readonly CutSegment[]
  /** The new checkpoint, which must be durable before any record is written. */
  readonly checkpoint: LogCheckpoint
}

const SEARCH_BYTES = 4_194_304
/**
 * How far the scan for heads advances per read. Reads overlap, so that a head that crosses the end
 * of one read is whole in the next. Heads begin at multiples of 8.
 */
const SEARCH_STEP = SEARCH_BYTES - HEAD_BYTES + 8

/** The segments and the snapshot in a folder. */
export interface LogFiles {
  /** The number of the first segment to read. Earlier segments are gone or no longer needed. */
  readonly firstSegment: number
  /** One past the number of the last segment. Stale records may follow the end of the log. */
  readonly endSegment: number
  /** The snapshot; undefined if there is none, or if it is damaged. */
  readonly snapshot: SnapshotHead | undefined
  /**
   * The minimum size of a segment. A segment is preallocated before it gets its name, so a smaller
   * file has been truncated.
   */
  readonly segmentBytesMin: number
}

/**
 * Returns the longest prefix of a log whose records are intact.
 * @param memoryBytesMax how many bytes of the latest blocks stay in memory
 */
export function* recoverLog(
  files: LogFiles,
  format: LogFormat,
  memoryBytesMax: number,
  saved: LogCheckpoint,
): Reading<RecoveredLog> {
  const { firstSegment, endSegment, snapshot } = files
  const membership = snapshot?.membership ?? membershipOf([])
  const log = new RaftLog({ index: 0, term: 0 }, membership)
  const index = new LogIndex()
  let end: RecordPlace = { segment: firstSegment, offset: 0 }
  let latest: RecordHead | undefined
  let lastRecord: LastRecord | undefined
  for (let segment = firstSegment; segment < endSegment; segment++) {
    const reader = new SegmentReader(segment, 0, format)
    for (;;) {
      const record = yield* reader.next()
      if (record === undefined) break
      // If earlier segments were removed, the first record has no predecessor to check.
      const isFirst = latest === undefined && firstSegment > 0
      if (!isFirst && !follows(record.head, latest)) break
      const { head, offset } = record
      replay(record, { segment, offset }, log, index, membership)
      log.release(log.last.index, memoryBytesMax)
      lastRecord = { offset, bytes: record.end - offset, isSeal: isSeal(head, latest) }
      latest = head
      end = { segment, offset: record.end }
    }
    if (end.segment < segment || latest === undefined) break
  }
  const lost = yield* findLost(files, end, latest, format)
  const isSnapshotForeign = snapshot !== undefined && isForeign(snapshot.membership, log)
  if (!connect(log, index, snapshot)) {
    lost.isProven = true
    lost.acknowledged = newest(lost.acknowledged, latest?.last)
  }
  const found = judge(log, latest, lost, saved)
  return {
    ...found,
    log,
    index,
    end,
    previous: latest?.checksum ?? 0,
    lastRecord,
    isSnapshotForeign,
    cuts: lost.cuts,
  }
}

/**
 * Returns whether a snapshot belongs to a different group than the log. Membership changes step by
 * step, so within one group some membership in the log shares a disk with the snapshot.
 */
function isForeign(snapshot: Membership, { laterMemberships }: RaftLog): boolean {
  const differs = (one: Membership): boolean => areForeign(originOf(snapshot, 0), originOf(one, 0))
  const sharesFounding = (one: Membership): boolean => one.founding === (snapshot.founding ?? 0)
  return (
    laterMemberships.length > 0 &&
    laterMemberships.every((one) => differs(one) && !sharesFounding(one))
  )
}

/** Applies a record to the log. */
function replay(
  { head, blocks }: WholeRecord,
  place: RecordPlace,
  log: RaftLog,
  index: LogIndex,
  membership: Membership,
): void {
  const { truncateFrom = Infinity } = head
  const isTruncation = truncateFrom > log.base.index && truncateFrom <= log.last.index
  if (isTruncation) log.truncateFrom(truncateFrom)
  const [first] = blocks
  const before =
    first === undefined ? head.last : { index: first.first - 1, term: head.previousTerm }
  if (before.index !== log.last.index || before.term !== log.last.term) {
    log.restart(before, membership)
    index.clear()
  }
  for (const block of blocks) log.append(block)
  index.add(place, isTruncation ? truncateFrom : undefined, blocks)
}

/**
 * Restarts the log at the snapshot, unless the log has the snapshot's last entry. It can lack that
 * entry if the replica crashed while installing the snapshot, or if its own snapshot was ahead of
 * its durable log.
 * @returns false if entries are missing between the snapshot and the log
 */
function connect(log: RaftLog, index: LogIndex, snapshot: SnapshotHead | undefined): boolean {
  const { last, membership } = snapshot ?? NO_SNAPSHOT
  if (log.termAt(last.index) === last.term) return true
  const isComplete = log.base.index <= last.index
  log.restart(last, membership)
  index.clear()
  return isComplete
}

const NO_SNAPSHOT = { last: { index: 0, term: 0 }, membership: membershipOf([]) }

/**
 * Returns whether a record looks like a seal: an empty record that only proves that its predecessor
 * is durable.
 */
function isSeal(head: RecordHead, before: RecordHead | undefined): boolean {
  return (
    head.bodyBytes === 0 &&
    head.truncateFrom === undefined &&
    head.term === before?.term &&
    head.votedFor === before.votedFor &&
    (head.recovering === undefined) === (before.recovering === undefined)
  )
}

/**
 * What is known about lost records, from the heads that were found after the last intact record.
 *
 * A damaged record's own head may be unreadable. But every later head ends at a position that is at
 * least as up-to-date, because entries are truncated only when entries of a later term replace
 * them.
 */
interface LostRecords {
  /**
   * Whether a lost record is proven to have been durable, which means corruption and not a torn
   * write.
   */
  isProven: boolean
  latest: RecordHead | undefined
  acknowledged: LogPosition
  readonly cuts: CutSegment[]
}

/** Scans for records that were written after `last`, and for truncated segment files. */
function* findLost(
  { endSegment, segmentBytesMin }: LogFiles,
  end: RecordPlace,
  last: RecordHead | undefined,
  format: LogFormat,
): Reading<LostRecords> {
  const lost: LostRecords = {
    isProven: false,
    latest: undefined,
    acknowledged: { term: 0, index: 0 },
    cuts: [],
  }
  for (let segment = end.segment; segment < endSegment; segment++) {
    let offset = segment === end.segment ? end.offset : 0
    let part: Uint8Array
    let bytes = segmentBytesMin
    do {
      part = yield { segment, offset, bytes: SEARCH_BYTES }
      for (let at = findHead(part, 0); at >= 0; at = findHead(part, at + 1)) {
        const head = decodeHead(part, at, format)
        if (head !== undefined && head.number > (last?.number ?? 0)) addLost(lost, head, last)
        // The file must have been long enough for this record, unless the record is the segment's
        // first, which alone can extend the file.
        if (head !== undefined && offset + at > 0 && follows(head, last))
          bytes = Math.max(bytes, endOfRecord(offset + at, head))
      }
      offset += SEARCH_STEP
    } while (part.length === SEARCH_BYTES)
    if (offset - SEARCH_STEP + part.length < bytes) lost.cuts.push({ segment, bytes })
  }
  return lost
}

function addLost(lost: LostRecords, head: RecordHead, last: RecordHead | undefined): void {
  // The record directly after the last intact one may be a torn write. Any other record proves that
  // its predecessor was durable.
  if (!follows(head, last)) lost.isProven = true
  if (head.number > (lost.latest?.number ?? 0)) lost.latest = head
  lost.acknowledged = newest(lost.acknowledged, newest(head.last, head.recovering))
}

function newest(a: LogPosition, b: LogPosition | undefined): LogPosition {
  return b === undefined || isAsNew(a, b) ? a : b
}

type Judgement = Pick<
  RecoveredLog,
  'term' | 'votedFor' | 'recovering' | 'nextNumber' | 'checkpoint'
>

function judge(
  log: RaftLog,
  latest: RecordHead | undefined,
  lost: LostRecords,
  saved: LogCheckpoint,
): Judgement {
  const { term = 0, votedFor, number = 0, recovering } = latest ?? {}
  const numberMax = Math.max(number, saved.number, lost.latest?.number ?? 0)
  const nextNumber = numberMax + 1
  if (!lost.isProven && number >= saved.number) {
    const acknowledged = newest(log.last, recovering)
    const checkpoint = { number, term, votedFor, acknowledged }
    return { term, votedFor, recovering, nextNumber, checkpoint }
  }
  // Keep the latest term and vote, even if they come from a record that is otherwise lost.
  const heads = [latest, lost.latest].filter((head) => head !== undefined)
  const present = heads.find((head) => head.number === numberMax) ?? saved
  const acknowledged = newest(newest(lost.acknowledged, saved.acknowledged), recovering)
  const promised = { term: present.term, votedFor: present.votedFor }
  const checkpoint = { number: numberMax, ...promised, acknowledged }
  // If no entry was ever acknowledged, only terms and votes were lost. Those are known, so no
  // recovery is needed.
  const lostEntries = acknowledged.index === 0 ? undefined : acknowledged
  return { ...promised, recovering: lostEntries, nextNumber, checkpoint }
}

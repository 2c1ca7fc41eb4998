/** The receiver's end of a session: what has arrived and what is settled. */
import { EMPTY_LIST } from '../../../common/base/list.ts'
import type { ConnectionId } from '../../../common/ports/transport.ts'
import type { EntryRange } from '../wire/entry.ts'
import type { Incarnation } from '../../../common/model/envelope.ts'
import type { Pid } from '../../../common/model/pid.ts'
import {
  type Acknowledgement,
  type DataBatch,
  RANGES_PER_FRAME_MAX,
  type Rejection,
  type SequenceRange,
  type SessionReport,
} from '../wire/frames.ts'
import { SequenceSet } from './sequence-set.ts'

/**
 * A session at its receiver.
 *
 * Between steps:
 *
 *     0 <= settled <= received
 *     bufferedBytes = Σ bytes of the batches that the inbox has not finished
 *     rejections: ascending by sequence, each sequence <= settled
 *     missingFrom === undefined || missingFrom === received + 1
 *     carried <= settled
 *     settled + 1 is not in takenEarly, nor received + 1
 */
export interface InboundSession {
  readonly pid: Pid
  readonly incarnation: Incarnation
  /** The sender's epoch. */
  readonly epoch: number
  /** The receiver's epoch: a new one whenever this record is created. */
  readonly toEpoch: number
  /** The connection of the sender; undefined while it is disconnected. */
  connection: ConnectionId | undefined
  /** The connection of the process that its sender has superseded, while both are there. */
  formerConnection: ConnectionId | undefined
  /** The older processes of the pid, oldest first. */
  predecessors: readonly Incarnation[]
  /** The connections of other processes that have offered the pid once, and were asked again. */
  claimants: readonly ConnectionId[]
  /** The public key that its sender has proven on the connection; undefined without keys. */
  provenKey: Uint8Array | undefined
  /** Every entry up to this sequence number is delivered or rejected. */
  settled: number
  /** Every entry up to this sequence number has arrived. */
  received: number
  /** The bytes that unfinished batches hold of the window. */
  bufferedBytes: number
  /** The number of unfinished batches. */
  bufferedBatches: number
  /**
   * The entries behind `settled` that were delivered before those in front of them. Undefined for
   * none.
   */
  takenEarly: SequenceSet | undefined
  /** The entries of `takenEarly` that the next report adds; undefined for none. */
  takenUnreported: SequenceSet | undefined
  /** The bytes that all sessions of the pid hold, even replaced ones: the limit is per pid. */
  readonly ofPid: PidBuffer
  /** The rejections that the sender has not confirmed; repeated in every report. */
  rejections: Rejection[]
  /** Whether the session is in `pendingAcks` of its receiver. */
  ackPending: boolean
  /**
   * The position that DATA to the sender has acknowledged last, or `ACK_FRAME_ONLY`. The link to
   * the sender writes it; everything else belongs to the receiver.
   */
  carried: number
  /** The first missing entry, once an entry behind it has arrived; reported once as `gap`. */
  missingFrom: number | undefined
  /** Whether the last report has granted less than the window, for what the batches cost. */
  isCreditReduced: boolean
}

/** The sum of the `bufferedBytes` of all sessions that a pid has opened. */
export interface PidBuffer {
  bytes: number
}

/** The sessions from all peers of a node: its receiver, as links see it. */
export interface InboundSessions {
  readonly sessions: ReadonlyMap<Pid, InboundSession>
  /** When each connection brought its last frame. */
  readonly handshakes: ReadonlyMap<ConnectionId, { readonly heardMs: number }>
  /** Whether an acknowledgement is due in this task. */
  readonly ackNow: boolean
  /** Whether an acknowledgement waits for DATA that could carry it. */
  readonly hasUnhurriedAcks?: boolean
}

/** New consecutive entries of one session, for the inbox to deliver. */
export interface InboundBatch {
  readonly session: InboundSession
  /** The sequence number of the first new entry. */
  readonly first: number
  /** The number of new entries. */
  readonly count: number
  /** The number of entries in front of them that had arrived before. */
  readonly skip: number
  /** The bytes of the window that the batch holds until it is finished. */
  readonly bytes: number
  readonly entries: EntryRange
}

/**
 * In the place of `carried`: DATA carries no acknowledgement, because the sender would ignore it
 * before WELCOME, or needs the whole report.
 */
const ACK_FRAME_ONLY = -1

/** Creates the record of a sender from which nothing has arrived. */
export function createInboundSession({
  pid,
  incarnation,
  epoch,
  toEpoch,
  connection,
  formerConnection,
  provenKey,
  ofPid,
}: Pick<
  InboundSession,
  | 'pid'
  | 'incarnation'
  | 'epoch'
  | 'toEpoch'
  | 'connection'
  | 'formerConnection'
  | 'provenKey'
  | 'ofPid'
>): InboundSession {
  // Property by property: a spread of an unknown shape would store half of them out of line.
  return {
    pid,
    incarnation,
    epoch,
    toEpoch,
    connection,
    formerConnection,
    predecessors: EMPTY_LIST,
    claimants: EMPTY_LIST,
    provenKey,
    settled: 0,
    received: 0,
    bufferedBytes: 0,
    bufferedBatches: 0,
    takenEarly: undefined,
    takenUnreported: undefined,
    ofPid,
    rejections: EMPTY_LIST,
    ackPending: false,
    carried: ACK_FRAME_ONLY,
    missingFrom: undefined,
    isCreditReduced: false,
  }
}

/** The most bytes of replies that may be unacknowledged beyond a full window. */
const REPLY_RESERVE_BYTES_MAX = 256 * 1024

/**
 * Returns the window of a sender for replies: larger than that for other entries, so that nodes
 * that wait for each other's replies never wait for ever.
 */
export function replyWindowBytes(windowBytes: number): number {
  return windowBytes + Math.min(windowBytes, REPLY_RESERVE_BYTES_MAX)
}

/** The limits that a receiver sets to each sender. */
export interface InboundLimits {
  readonly windowBytes: number
  readonly maxMessageBytes: number
}

/** Batches of a sender with more unconfirmed rejections than this are dropped. */
const UNKNOWN_REJECTIONS_MAX = 1_000

/**
 * The approximate cost of a buffered batch besides its bytes; it bounds many small batches. Senders
 * do not count it: see `creditReduction`.
 */
const BATCH_OVERHEAD_BYTES = 512

/** Up to this many batches do not reduce the credit; as many may be on the way when it falls. */
const FREE_BATCHES = 64
const FREE_OVERHEAD_BYTES = 2 * FREE_BATCHES * BATCH_OVERHEAD_BYTES

/**
 * Returns by how much the credit of a sender is reduced, so that one within its credit never has
 * more than is accepted: by the cost of many batches.
 */
export function creditReduction({ bufferedBatches }: InboundSession): number {
  return Math.max(0, bufferedBatches - FREE_BATCHES) * BATCH_OVERHEAD_BYTES
}

/** Returns whether the sender must confirm rejections before more of its batches are accepted. */
export function ignoresRejections({ rejections }: InboundSession): boolean {
  return rejections.length > UNKNOWN_REJECTIONS_MAX
}

/** Treats all entries that have arrived and are not settled as lost. */
export function discardUnsettled(session: InboundSession): void {
  session.received = session.settled
  release(session, session.bufferedBytes)
  session.bufferedBatches = 0
  session.missingFrom = session.settled + 1
}

/**
 * Returns the new entries of a batch, if any. Treats the batch as lost when the sender far exceeds
 * its credit or ignores rejections. An ACK is due in any case.
 */
export function acceptBatch(
  session: InboundSession,
  batch: DataBatch,
  { windowBytes, maxMessageBytes }: InboundLimits,
): InboundBatch | undefined {
  pruneRejections(session, batch.settled)
  const expected = session.received + 1
  const bufferedMax = replyWindowBytes(windowBytes) + maxMessageBytes + FREE_OVERHEAD_BYTES
  // The limit is per pid, because a sender could evade it by opening a new session.
  const exceedsCredit = session.ofPid.bytes > bufferedMax
  if (batch.first > expected || exceedsCredit || ignoresRejections(session)) {
    session.missingFrom = expected
    return undefined
  }
  const skip = expected - batch.first
  const count = batch.count - skip
  if (count <= 0) return undefined
  session.received += count
  if (session.takenEarly !== undefined) receiveTaken(session, session.takenEarly)
  session.missingFrom = undefined
  const bytes = entryBytes(batch) + BATCH_OVERHEAD_BYTES
  session.bufferedBatches++
  session.bufferedBytes += bytes
  session.ofPid.bytes += bytes
  return { session, first: expected, count, skip, bytes, entries: batch }
}

/** Returns what a batch holds of the window, of which these entries are left. */
export function bufferedBytes(ranges: readonly EntryRange[]): number {
  return ranges.reduce((sum, range) => sum + entryBytes(range), BATCH_OVERHEAD_BYTES)
}

function entryBytes({ parts, offset, end, partIndex, separateParts }: EntryRange): number {
  let bytes = end - offset
  for (let index = 0; index < separateParts; index++) bytes += parts[partIndex + index]?.length ?? 0
  return bytes
}

/**
 * Settles the next `count` entries that were not taken early. Where `bytes` is not 0, a batch that
 * held them is finished.
 */
export function settleEntries(session: InboundSession, count: number, bytes: number): void {
  if (bytes > 0) session.bufferedBatches--
  release(session, bytes)
  if (session.takenEarly === undefined) session.settled += count
  else settleAmongTaken(session, session.takenEarly, count)
}

function release(session: InboundSession, bytes: number): void {
  session.bufferedBytes -= bytes
  session.ofPid.bytes -= bytes
}

function settleAmongTaken(session: InboundSession, takenEarly: SequenceSet, count: number): void {
  const next = takenEarly.nextOther(session.settled, count)
  session.settled = takenEarly.pass(next - 1)
  if (takenEarly.size > 0) return
  session.takenEarly = undefined
  session.takenUnreported = undefined
}

/**
 * Settles entries that the inbox has delivered before those in front of them, and releases `bytes`
 * of the window.
 *
 * @param isFinished whether their batch has no other entries left
 */
export function settleEarly(
  session: InboundSession,
  ranges: readonly SequenceRange[],
  bytes: number,
  isFinished: boolean,
): void {
  if (isFinished) session.bufferedBatches--
  release(session, bytes)
  const takenEarly = (session.takenEarly ??= new SequenceSet())
  const takenUnreported = (session.takenUnreported ??= new SequenceSet())
  takenEarly.add(ranges)
  takenUnreported.add(ranges)
  settleAmongTaken(session, takenEarly, 0)
}

/** Passes entries that were taken early: the sender does not send them again after a loss. */
function receiveTaken(session: InboundSession, takenEarly: SequenceSet): void {
  const { settled, received } = session
  const others = received - settled - takenEarly.countUpTo(received)
  session.received = takenEarly.nextOther(settled, others) - 1
}

/**
 * Returns whether entries from `first` on may have been taken early: the sender has sent again what
 * was discarded, before it knew.
 */
export function mayRepeatTaken({ takenEarly }: InboundSession, first: number): boolean {
  return takenEarly !== undefined && takenEarly.countUpTo(first - 1) < takenEarly.size
}

/** Returns whether an entry that has arrived again was taken early. */
export function wasTaken({ settled, takenEarly }: InboundSession, sequence: number): boolean {
  return sequence <= settled || takenEarly?.has(sequence) === true
}

/** Stores rejections until the sender confirms them. */
export function addRejections(session: InboundSession, rejections: readonly Rejection[]): void {
  if (rejections.length > 0) session.rejections = session.rejections.concat(rejections)
}

/**
 * Drops the rejections that the sender confirms: those up to `settled`. Neither reads nor copies
 * the others: a frame may have thousands of batches that confirm one or none.
 */
export function pruneRejections(session: InboundSession, settled: number): void {
  const { rejections } = session
  let confirmed = 0
  while ((rejections[confirmed]?.sequence ?? Infinity) <= settled) confirmed++
  if (confirmed > 0) rejections.splice(0, confirmed)
}

/** Makes the next acknowledgement an ACK frame, with the whole report. */
export function requireReport(session: InboundSession): void {
  session.carried = ACK_FRAME_ONLY
}

/** Adds the latest entries that were taken early to the next report: the last one may be lost. */
export function repeatTaken(session: InboundSession): void {
  if (session.takenEarly === undefined) return
  session.takenUnreported ??= new SequenceSet()
  session.takenUnreported.add(session.takenEarly.lastRanges(RANGES_PER_FRAME_MAX))
}

/**
 * Lets DATA acknowledge the session again: the sender has sent entries, so WELCOME has reached it.
 * Not while a report is due.
 */
export function allowCarried(session: InboundSession): void {
  if (session.carried === ACK_FRAME_ONLY && !session.ackPending) session.carried = 0
}

/**
 * Returns what a batch to the sender of `session` acknowledges; undefined where there is nothing to
 * acknowledge, or an ACK frame must do it.
 *
 * It is cumulative, so it may arrive before or after any ACK. Unconfirmed rejections keep it back:
 * their entries would count as delivered where it arrives first.
 *
 * @param isPrompt whether the batch will arrive as soon as an ACK frame, which is then left out
 */
export function carryAcknowledgement(
  session: InboundSession,
  isPrompt: boolean,
): Acknowledgement | undefined {
  const { epoch, toEpoch, settled, carried, rejections } = session
  if (settled === 0 || carried === ACK_FRAME_ONLY || rejections.length > 0) return undefined
  if (isPrompt) session.carried = settled
  return { epoch, toEpoch, settled }
}

/** Returns whether DATA has carried all that an ACK frame would report. */
export function isCarried(session: InboundSession): boolean {
  const { carried, received, rejections, missingFrom, isCreditReduced } = session
  if (carried !== received || isCreditReduced) return false
  return rejections.length === 0 && missingFrom === undefined
}

/**
 * Returns the report of a session, and clears `missingFrom`: a gap is reported once.
 *
 * @param credit the bytes that the sender may have unacknowledged beyond `settled`
 * @param replyCredit the same for replies
 */
export function sessionReport(
  session: InboundSession,
  credit: number,
  replyCredit: number,
): SessionReport {
  const { pid, epoch, toEpoch, settled, received, rejections } = session
  const gap = session.missingFrom !== undefined
  session.missingFrom = undefined
  return { pid, epoch, toEpoch, settled, received, credit, replyCredit, gap, rejections }
}

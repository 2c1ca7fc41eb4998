/**
 * The receiver's end of a session: tracks which entries have arrived, and which are settled
 * (delivered or rejected).
 */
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
 * The receiver's state for one sender's session.
 *
 * Invariants between steps:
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
  /** The sender's epoch: a counter that increases with each new session that it opens. */
  readonly epoch: number
  /** The receiver's own session counter, which gets a new value for each `InboundSession`. */
  readonly toEpoch: number
  /** The connection of the sender; undefined while it is disconnected. */
  connection: ConnectionId | undefined
  /** The connection of an older process with the same pid, while both processes are connected. */
  formerConnection: ConnectionId | undefined
  /** The earlier incarnations of this pid, oldest first. */
  predecessors: readonly Incarnation[]
  /**
   * The connections of other processes that have claimed this pid once. They must repeat the claim
   * to take over.
   */
  claimants: readonly ConnectionId[]
  /** The public key that the sender authenticated with; undefined without keys. */
  provenKey: Uint8Array | undefined
  /** Every entry up to this sequence number is delivered or rejected. */
  settled: number
  /** Every entry up to this sequence number has arrived. */
  received: number
  /** The bytes of the flow control window that unfinished batches occupy. */
  bufferedBytes: number
  /** The number of batches that the inbox has not finished processing. */
  bufferedBatches: number
  /** The entries after `settled` that were delivered out of order; undefined if there are none. */
  takenEarly: SequenceSet | undefined
  /**
   * The part of `takenEarly` that must still be reported to the sender; undefined if there is none.
   */
  takenUnreported: SequenceSet | undefined
  /**
   * The buffered bytes of all sessions of this pid, including replaced ones, because the limit
   * applies per pid.
   */
  readonly ofPid: PidBuffer
  /** The rejections that the sender has not confirmed. Every ACK repeats them. */
  rejections: Rejection[]
  /** Whether the session is in `pendingAcks` of its receiver. */
  ackPending: boolean
  /**
   * The last sequence number acknowledged by piggybacking on DATA, or `ACK_FRAME_ONLY`. This is the
   * only field that the outgoing link writes.
   */
  carried: number
  /** The first missing sequence number, after a gap was detected. It is reported once, as `gap`. */
  missingFrom: number | undefined
  /** Whether the last ACK reduced the credit because many batches were buffered. */
  isCreditReduced: boolean
}

/** The sum of `bufferedBytes` over all sessions of one pid. */
export interface PidBuffer {
  bytes: number
}

/** The view of a node's receiver state that its outgoing links use. */
export interface InboundSessions {
  readonly sessions: ReadonlyMap<Pid, InboundSession>
  /** When each connection last received a frame. */
  readonly handshakes: ReadonlyMap<ConnectionId, { readonly heardMs: number }>
  /** Whether an acknowledgement is due in this task. */
  readonly ackNow: boolean
  /** Whether a delayed acknowledgement is waiting to be piggybacked on DATA. */
  readonly hasUnhurriedAcks?: boolean
}

/** New consecutive entries of one session, for the inbox to deliver. */
export interface InboundBatch {
  readonly session: InboundSession
  /** The sequence number of the first new entry. */
  readonly first: number
  /** The number of new entries. */
  readonly count: number
  /** The number of duplicate entries to skip at the start of `entries`. */
  readonly skip: number
  /** The bytes of the flow control window that the batch occupies until it is finished. */
  readonly bytes: number
  readonly entries: EntryRange
}

/**
 * The value of `carried` that disables piggybacked acknowledgements. It is used before the sender
 * has seen WELCOME, when it would ignore them, and when it needs a full report.
 */
const ACK_FRAME_ONLY = -1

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
  // Avoid object spread: V8 would store half of the fields outside the object.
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

/** The most bytes that replies may use beyond the normal window. */
const REPLY_RESERVE_BYTES_MAX = 256 * 1024

/**
 * Returns the flow control window for replies. It exceeds the normal window, so that nodes waiting
 * for each other's replies cannot deadlock.
 */
export function replyWindowBytes(windowBytes: number): number {
  return windowBytes + Math.min(windowBytes, REPLY_RESERVE_BYTES_MAX)
}

/** The limits that a receiver imposes on each sender. */
export interface InboundLimits {
  readonly windowBytes: number
  readonly maxMessageBytes: number
}

/** A sender's batches are dropped while it has more unconfirmed rejections than this. */
const UNKNOWN_REJECTIONS_MAX = 1_000

/**
 * The approximate memory overhead of a buffered batch, which limits floods of small batches.
 * Senders do not count it: see `creditReduction`.
 */
const BATCH_OVERHEAD_BYTES = 512

/**
 * How many buffered batches are allowed before the credit is reduced. The same number may be in
 * flight when that happens.
 */
const FREE_BATCHES = 64
const FREE_OVERHEAD_BYTES = 2 * FREE_BATCHES * BATCH_OVERHEAD_BYTES

/**
 * Returns how much to subtract from a sender's credit for the overhead of its buffered batches. A
 * sender that respects its credit then never exceeds the receiver's limit.
 */
export function creditReduction({ bufferedBatches }: InboundSession): number {
  return Math.max(0, bufferedBatches - FREE_BATCHES) * BATCH_OVERHEAD_BYTES
}

/**
 * Returns whether the sender has left too many rejections unconfirmed. Its batches are dropped
 * until it confirms them.
 */
export function ignoresRejections({ rejections }: InboundSession): boolean {
  return rejections.length > UNKNOWN_REJECTIONS_MAX
}

/**
 * Forgets all entries that have arrived but were not processed, and marks a gap so that the sender
 * resends them.
 */
export function discardUnsettled(session: InboundSession): void {
  session.received = session.settled
  release(session, session.bufferedBytes)
  session.bufferedBatches = 0
  session.missingFrom = session.settled + 1
}

/**
 * Accepts a batch and returns its new entries, if any. Drops the batch after a gap, or if the
 * sender far exceeds its credit or leaves too many rejections unconfirmed. The caller must always
 * schedule an ACK.
 */
export function acceptBatch(
  session: InboundSession,
  batch: DataBatch,
  { windowBytes, maxMessageBytes }: InboundLimits,
): InboundBatch | undefined {
  pruneRejections(session, batch.settled)
  const expected = session.received + 1
  const bufferedMax = replyWindowBytes(windowBytes) + maxMessageBytes + FREE_OVERHEAD_BYTES
  // Check the limit per pid, because a sender could evade a per-session limit by opening a new
  // session.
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

/** Returns how many bytes of the window a batch occupies when only `ranges` are left of it. */
export function bufferedBytes(ranges: readonly EntryRange[]): number {
  return ranges.reduce((sum, range) => sum + entryBytes(range), BATCH_OVERHEAD_BYTES)
}

function entryBytes({ parts, offset, end, partIndex, separateParts }: EntryRange): number {
  let bytes = end - offset
  for (let index = 0; index < separateParts; index++) bytes += parts[partIndex + index]?.length ?? 0
  return bytes
}

/**
 * Advances `settled` by `count` entries, skipping any that were delivered out of order. A nonzero
 * `bytes` means that their batch is finished, and frees its window space.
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
 * Records entries that the inbox has delivered out of order, and frees `bytes` of the window.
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

/**
 * Advances `received` past entries that were delivered out of order, because the sender does not
 * resend them.
 */
function receiveTaken(session: InboundSession, takenEarly: SequenceSet): void {
  const { settled, received } = session
  const others = received - settled - takenEarly.countUpTo(received)
  session.received = takenEarly.nextOther(settled, others) - 1
}

/**
 * Returns whether any entry from `first` on was already delivered out of order. The sender may
 * resend such entries before the TAKEN frame reaches it.
 */
export function mayRepeatTaken({ takenEarly }: InboundSession, first: number): boolean {
  return takenEarly !== undefined && takenEarly.countUpTo(first - 1) < takenEarly.size
}

/** Returns whether a resent entry was already processed, in or out of order. */
export function wasTaken({ settled, takenEarly }: InboundSession, sequence: number): boolean {
  return sequence <= settled || takenEarly?.has(sequence) === true
}

/** Stores rejections until the sender confirms them. */
export function addRejections(session: InboundSession, rejections: readonly Rejection[]): void {
  if (rejections.length > 0) session.rejections = session.rejections.concat(rejections)
}

/**
 * Removes the rejections up to `settled`, which the sender has confirmed. The rest are neither
 * scanned nor copied, because this may run thousands of times per frame.
 */
export function pruneRejections(session: InboundSession, settled: number): void {
  const { rejections } = session
  let confirmed = 0
  while ((rejections[confirmed]?.sequence ?? Infinity) <= settled) confirmed++
  if (confirmed > 0) rejections.splice(0, confirmed)
}

/** Forces the next acknowledgement to be a full ACK frame, not a piggybacked one. */
export function requireReport(session: InboundSession): void {
  session.carried = ACK_FRAME_ONLY
}

/**
 * Queues the latest out-of-order deliveries to be reported again, in case the last TAKEN frame was
 * lost.
 */
export function repeatTaken(session: InboundSession): void {
  if (session.takenEarly === undefined) return
  session.takenUnreported ??= new SequenceSet()
  session.takenUnreported.add(session.takenEarly.lastRanges(RANGES_PER_FRAME_MAX))
}

/**
 * Re-enables piggybacked acknowledgements, unless a full ACK is pending. Called when DATA arrives,
 * which proves that the sender has received WELCOME.
 */
export function allowCarried(session: InboundSession): void {
  if (session.carried === ACK_FRAME_ONLY && !session.ackPending) session.carried = 0
}

/**
 * Returns the acknowledgement to piggyback on outgoing DATA; undefined if there is nothing to
 * acknowledge, or a full ACK frame is required.
 *
 * It is cumulative, so it may arrive before or after any ACK. It is withheld while rejections are
 * unconfirmed, or the sender could count rejected entries as delivered.
 *
 * @param isPrompt whether the DATA will arrive as fast as an ACK frame, which can then be skipped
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

/** Returns whether piggybacked acknowledgements have made an ACK frame unnecessary. */
export function isCarried(session: InboundSession): boolean {
  const { carried, received, rejections, missingFrom, isCreditReduced } = session
  if (carried !== received || isCreditReduced) return false
  return rejections.length === 0 && missingFrom === undefined
}

/**
 * Returns the report of a session, and clears `missingFrom`: a gap is reported once.
 *
 * @param credit the bytes that the sender may have unacknowledged beyond `settled`
 * @param replyCredit the corresponding limit for replies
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

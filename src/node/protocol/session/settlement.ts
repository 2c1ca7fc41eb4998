/**
 * Completes, requeues or fails the entries of an outbound session, mostly as directed by
 * `link/answers.ts` and `link/timers.ts`.
 */
import { SEPARATE_PART_BYTES } from '../../../common/codec/bytes/parts.ts'
import type { DeadReason } from '../../../common/model/dead-letter.ts'
import type { DeadEntries, DeadEntry, Entry, Settlement } from './entries.ts'
import type { Rejection, SequenceRange, SessionReport } from '../wire/frames.ts'
import { type OutboundSession, nextSequence } from './outbound-session.ts'
import { SequenceSet } from './sequence-set.ts'
import type { IndexRange } from './send-buffer.ts'
import {
  InDoubt,
  NOTHING_DELIVERED,
  concatDead,
  deadEntriesOf,
  deadEntry,
  outcomeOf,
} from './entries.ts'
import { EMPTY_LIST, append } from '../../../common/base/list.ts'
import { isReply, sizeOf } from '../wire/entry.ts'

/**
 * Applies the receiver's acknowledgement: removes the delivered and rejected entries from the
 * session, and returns them.
 */
export function applyReport(
  session: OutboundSession,
  report: Pick<SessionReport, 'settled' | 'received' | 'rejections'>,
): Settlement {
  const upTo = Math.min(report.settled, lastSent(session))
  const rejectionBySequence = indexBySequence(report.rejections)
  let receipts: Entry[] = EMPTY_LIST
  let large: Entry[] = EMPTY_LIST
  let deadEntries: DeadEntry[] = EMPTY_LIST
  let delivered = 0
  while (session.settled < upTo) {
    if (session.takenEarly !== undefined && passTaken(session, session.takenEarly)) continue
    const entry = session.buffer.acknowledge()
    const bytes = sizeOf(entry)
    session.settled++
    session.unackedBytes -= bytes
    if (session.written > 0) {
      session.written--
      session.writtenBytes -= bytes
    }
    const rejection = rejectionBySequence?.get(session.settled)
    if (rejection === undefined) {
      delivered++
      if (entry.waiter !== undefined) receipts = append(receipts, entry)
      if (bytes >= SEPARATE_PART_BYTES) large = append(large, entry)
    } else {
      const detail = `${rejection.reason}: ${rejection.detail}`
      const rejectedEntry = deadEntry(entry, 'rejected', outcomeOf(session.inDoubt, entry), detail)
      deadEntries = append(deadEntries, rejectedEntry)
    }
  }
  session.received = Math.max(report.received, session.settled)
  return { delivered, receipts, large, dead: deadEntries }
}

/** Returns the sequence number of the last entry that was ever sent. */
function lastSent({ settled, buffer, takenEarly }: OutboundSession): number {
  return settled + buffer.unacked + (takenEarly?.size ?? 0)
}

/** Advances `settled` past entries that were delivered out of order. @returns whether it moved */
function passTaken(session: OutboundSession, takenEarly: SequenceSet): boolean {
  const { settled } = session
  session.settled = takenEarly.pass(settled)
  if (takenEarly.size === 0) session.takenEarly = undefined
  return session.settled > settled
}

/**
 * Settles entries that the receiver delivered out of order. Removing them from the buffer frees
 * window space for other entries.
 */
export function settleTaken(
  session: OutboundSession,
  ranges: readonly SequenceRange[],
): Settlement {
  const { written, buffer } = session
  const end = lastSent(session)
  const sequences: SequenceRange[] = []
  const indices: IndexRange[] = []
  let passed = session.settled
  let takenOfWritten = 0
  for (const range of ranges) {
    const first = Math.max(range.first, passed + 1)
    const last = Math.min(range.last, end)
    if (first > last) continue
    passed = last
    const from = indexOf(session, first)
    const to = indexOf(session, last + 1)
    // Skip a range that was already reported.
    if (from === to) continue
    sequences.push({ first, last })
    indices.push({ from, to })
    takenOfWritten += Math.max(0, Math.min(to, written) - from)
  }
  const entries = buffer.removeSent(indices)
  if (entries.length === 0) return NOTHING_DELIVERED
  for (const [index, entry] of entries.entries()) {
    session.unackedBytes -= sizeOf(entry)
    if (index < takenOfWritten) session.writtenBytes -= sizeOf(entry)
  }
  session.written -= takenOfWritten
  session.takenEarly ??= new SequenceSet()
  session.takenEarly.add(sequences)
  const receipts = entries.filter(({ waiter }) => waiter !== undefined)
  const large = entries.filter((entry) => sizeOf(entry) >= SEPARATE_PART_BYTES)
  return { delivered: entries.length, receipts, large, dead: EMPTY_LIST }
}

/** Returns how many buffered entries precede `sequence`. */
function indexOf({ settled, takenEarly }: OutboundSession, sequence: number): number {
  return sequence - settled - 1 - (takenEarly?.countUpTo(sequence - 1) ?? 0)
}

function indexBySequence(rejections: readonly Rejection[]): Map<number, Rejection> | undefined {
  if (rejections.length === 0) return undefined
  return new Map(rejections.map((rejection) => [rejection.sequence, rejection]))
}

/** Rewinds (go-back-N), so that the first missing entry and all later ones are sent again. */
export function rewind(session: OutboundSession): void {
  const arrived = indexOf(session, session.received + 1)
  const written = Math.max(0, Math.min(arrived, session.buffer.unacked))
  session.written = written
  session.writtenBytes = 0
  for (let index = 0; index < written; index++) {
    session.writtenBytes += sizeOf(session.buffer.at(index) as Entry)
  }
  session.sentBeforePing = Math.min(session.sentBeforePing, nextSequence(session) - 1)
  beginGeneration(session)
}

/**
 * Restarts the sequence numbers at 1 for a new receiver. If `receiver` is undefined, also starts a
 * new epoch. The caller must first remove or requeue the unacked entries.
 */
export function resetSequence(
  session: OutboundSession,
  receiver: OutboundSession['receiver'],
): void {
  session.receiver = receiver
  session.takenEarly = undefined
  session.settled = 0
  session.received = 0
  session.written = 0
  session.writtenBytes = 0
  session.sentBeforePing = 0
  beginGeneration(session)
  // Each peer has its own epoch counter, so a peer that forces many resets cannot affect sessions
  // with other peers.
  if (receiver === undefined) session.epoch++
}

function beginGeneration(session: OutboundSession): void {
  session.generation++
  session.rttSequence = 0
}

/**
 * Moves the unacked entries back to the front of the queue, to be sent as new. They must be known
 * not to have arrived, or be marked as in doubt.
 */
export function requeue(session: OutboundSession): void {
  for (let index = 0; index < session.buffer.unacked; index++) {
    const entry = session.buffer.at(index) as Entry
    if (entry.expiresAtMs < session.nextExpiryMs) session.nextExpiryMs = entry.expiresAtMs
    if (isReply(entry)) session.queuedReplies++
  }
  if (session.buffer.unacked > 0) session.lastExpiryMs = NaN
  session.buffer.requeueSent()
  session.queuedBytes += session.unackedBytes
  session.unackedBytes = 0
}

/**
 * Requeues the unacked entries, and records that the previous receiver may already have delivered
 * them.
 */
export function requeueInDoubt(session: OutboundSession): void {
  const inDoubt = (session.inDoubt ??= new InDoubt())
  const { receiver, buffer } = session
  if (receiver !== undefined && buffer.unacked > 0) inDoubt.incarnations.add(receiver.incarnation)
  for (let index = 0; index < session.buffer.unacked; index++) {
    inDoubt.add(session.buffer.at(index) as Entry)
  }
  requeue(session)
}

/** Fails the unacked entries with the outcome `unknown`. */
export function failUnacked(session: OutboundSession, reason: DeadReason): DeadEntries {
  session.unackedBytes = 0
  return deadEntriesOf(session.buffer.drainUnacked(), (entry) =>
    deadEntry(entry, reason, 'unknown'),
  )
}

/**
 * Fails the unacked entries as `rejected`, after the receiver has reported that it will not deliver
 * them.
 */
export function failRejected(session: OutboundSession, detail: string): DeadEntry[] {
  session.unackedBytes = 0
  const unacked = session.buffer.drainUnacked()
  return unacked.map((entry) =>
    deadEntry(entry, 'rejected', outcomeOf(session.inDoubt, entry), detail),
  )
}

/** Ends the session and fails all its entries. Unacked entries get the outcome `unknown`. */
export function failAll(session: OutboundSession, reason: DeadReason): DeadEntries {
  session.localNode.endedEpochs.add(session.to, session.epoch)
  const unacked = failUnacked(session, reason)
  session.queuedBytes = 0
  session.queuedReplies = 0
  session.burst?.shrinkTo(0)
  const queued = deadEntriesOf(session.buffer.drainQueued(), (entry) =>
    deadEntry(entry, reason, outcomeOf(session.inDoubt, entry)),
  )
  return concatDead(unacked, queued)
}

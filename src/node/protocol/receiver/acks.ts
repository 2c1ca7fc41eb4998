/**
 * Decides when a receiver sends ACK and how much credit each sender gets; encodes ACK, TAKEN and
 * BYE.
 */
import type { ConnectionId } from '../../../common/ports/transport.ts'
import type { Receiver, ReceiverEffect } from './receiver-state.ts'
import { EMPTY_LIST, append } from '../../../common/base/list.ts'
import { encodeFrame } from '../wire/encode-frame.ts'
import { FEATURE } from '../wire/features.ts'
import {
  RANGES_PER_FRAME_MAX,
  REJECTIONS_PER_FRAME_MAX,
  REPORTS_PER_FRAME_MAX,
  type SessionReport,
} from '../wire/frames.ts'
import {
  type InboundSession,
  creditReduction,
  isCarried,
  repeatTaken,
  replyWindowBytes,
  requireReport,
  sessionReport,
} from '../session/inbound-session.ts'

/** The number of unacknowledged batches at which the ACK is sent without further delay. */
const UNACKED_BATCHES_MAX = 16

/** Counts a received batch, and decides whether its ACK may be delayed. */
export function countBatch(receiver: Receiver, urgent: boolean): void {
  if (urgent || ++receiver.unackedBatches >= UNACKED_BATCHES_MAX) receiver.ackNow = true
}

/**
 * Adds a session to the next ACK frame. It is skipped if piggybacked acknowledgements cover it
 * first.
 */
export function scheduleAck(receiver: Receiver, session: InboundSession): void {
  if (session.ackPending) return
  session.ackPending = true
  receiver.pendingAcks = append(receiver.pendingAcks, session)
}

/** Forces a session into the next ACK frame, because its sender needs the full report. */
export function scheduleReport(receiver: Receiver, session: InboundSession): void {
  requireReport(session)
  scheduleAck(receiver, session)
}

/**
 * Sends one ACK per connection, with the reports of all its pending sessions.
 *
 * @param mustWait returns whether a connection's reports with rejections must be postponed. Every
 *   report repeats the unconfirmed rejections, so small frames could otherwise trigger large
 *   answers.
 */
export function flushAcks(
  receiver: Receiver,
  mustWait: (connection: ConnectionId) => boolean,
  effects: ReceiverEffect[],
): void {
  const { pendingAcks } = receiver
  if (pendingAcks.length === 0) return
  receiver.pendingAcks = EMPTY_LIST
  receiver.ackNow = receiver.hasUnhurriedAcks = false
  receiver.unackedBatches = 0
  for (const session of pendingAcks) session.ackPending = false
  const [only] = pendingAcks
  if (pendingAcks.length === 1 && only !== undefined) {
    const connection = connectionOf(receiver, only)
    if (connection === undefined) return
    if (hasRejections(only) && mustWait(connection)) {
      scheduleAck(receiver, only)
      return
    }
    send('ack', connection, [reportOf(receiver, only)], effects)
    sendTaken(receiver, only, effects)
    return
  }
  const byConnection = new Map<ConnectionId, InboundSession[]>()
  for (const session of pendingAcks) {
    const connection = connectionOf(receiver, session)
    if (connection === undefined) continue
    if (hasRejections(session) && mustWait(connection)) {
      scheduleAck(receiver, session)
      continue
    }
    byConnection.set(connection, append(byConnection.get(connection) ?? EMPTY_LIST, session))
  }
  for (const [connection, sessions] of byConnection) {
    const reports = sessions.map((session) => reportOf(receiver, session))
    for (const some of splitReports(reports)) send('ack', connection, some, effects)
    for (const session of sessions) sendTaken(receiver, session, effects)
  }
}

/**
 * Sends TAKEN for the entries delivered out of order since the last report. It normally follows an
 * ACK or WELCOME. A sender without that feature keeps those entries until `settled` passes them.
 */
export function sendTaken(
  { handshakes }: Receiver,
  session: InboundSession,
  effects: ReceiverEffect[],
): void {
  const { pid, epoch, toEpoch, connection, takenUnreported } = session
  if (takenUnreported === undefined || connection === undefined) return
  session.takenUnreported = undefined
  const { features = 0 } = handshakes.get(connection) ?? {}
  if ((features & FEATURE.taken) === 0) return
  const ranges = takenUnreported.lastRanges()
  for (let from = 0; from < ranges.length; from += RANGES_PER_FRAME_MAX) {
    const chunk = ranges.slice(from, from + RANGES_PER_FRAME_MAX)
    const frame = encodeFrame({ type: 'taken', pid, epoch, toEpoch, ranges: chunk })
    effects.push({ type: 'send', connection, frame: [frame] })
  }
}

/**
 * Returns the connection for a session's ACK. Returns undefined if no ACK is needed, or the session
 * has ended or is disconnected. After a reconnect, WELCOME reports it.
 */
function connectionOf(receiver: Receiver, session: InboundSession): ConnectionId | undefined {
  if (isCarried(session)) return undefined
  return receiver.sessions.get(session.pid) === session ? session.connection : undefined
}

function hasRejections({ rejections }: Pick<SessionReport, 'rejections'>): boolean {
  return rejections.length > 0
}

/**
 * Splits reports into groups that each fit a 1 MiB frame, counting both reports and rejections.
 * Returns one empty group if there are no reports.
 */
export function splitReports(
  reports: readonly SessionReport[],
): readonly (readonly SessionReport[])[] {
  const frames: SessionReport[][] = []
  let frame: SessionReport[] = []
  let size = 0
  for (const report of reports) {
    const reportSize = 1 + report.rejections.length
    const isFull = size + reportSize > REJECTIONS_PER_FRAME_MAX
    if (frame.length > 0 && (isFull || frame.length === REPORTS_PER_FRAME_MAX)) {
      frames.push(frame)
      frame = []
      size = 0
    }
    frame.push(report)
    size += reportSize
  }
  return [...frames, frame]
}

function send(
  type: 'ack' | 'bye',
  connection: ConnectionId,
  sessions: readonly SessionReport[],
  effects: ReceiverEffect[],
): void {
  const frame = [encodeFrame({ type, sessions })]
  effects.push({ type: 'send', connection, frame, hasRejections: sessions.some(hasRejections) })
}

/** Sends BYE with the reports of all connected sessions, because earlier ACKs may be lost. */
export function sendBye(receiver: Receiver, effects: ReceiverEffect[]): void {
  const byConnection = new Map<ConnectionId, SessionReport[]>()
  for (const session of receiver.sessions.values()) {
    const { connection } = session
    if (connection === undefined) continue
    // Report out-of-order deliveries first, because BYE makes the sender requeue every
    // unacknowledged entry.
    repeatTaken(session)
    sendTaken(receiver, session, effects)
    const reports = byConnection.get(connection) ?? EMPTY_LIST
    byConnection.set(connection, append(reports, sessionReport(session, 0, 0)))
  }
  for (const [connection, reports] of byConnection) {
    for (const some of splitReports(reports)) send('bye', connection, some, effects)
  }
}

/** Returns a session's current report, including the credit for its sender. */
export function reportOf(receiver: Receiver, session: InboundSession): SessionReport {
  const { paused, windowBytes } = receiver
  const reduction = creditReduction(session)
  session.isCreditReduced = reduction > 0
  const credit = paused ? 0 : Math.max(0, windowBytes - reduction)
  const replyCredit = Math.max(0, replyWindowBytes(windowBytes) - reduction)
  return sessionReport(session, credit, replyCredit)
}

/** Sends REFUSED, and reports refusals. */
import type { ConnectionId } from '../../../common/ports/transport.ts'
import type { InboundSession } from '../session/inbound-session.ts'
import type { Pid } from '../../../common/model/pid.ts'
import type { Receiver, ReceiverEffect } from './receiver-state.ts'
import type { RefusalReason } from '../../../common/model/node-event.ts'
import { EMPTY_LIST } from '../../../common/base/list.ts'
import { PIDS_PER_FRAME_MAX, type RefusedFrame } from '../wire/frames.ts'
import { encodeFrame } from '../wire/encode-frame.ts'
import { remember } from '../../../common/base/remember.ts'

/** The oldest refused pid beyond this is forgotten: a caller can name any number. */
const REFUSED_PEERS_MAX = 4096
/** Any process can claim a pid that is no member yet: its true holder must learn that it is one. */
const CONNECTIONS_PER_PID_MAX = 16

/** Sends REFUSED, and further frames for what one cannot list. */
export function refuse(
  connection: ConnectionId,
  frame: Omit<RefusedFrame, 'type'>,
  effects: ReceiverEffect[],
): void {
  const { pids } = frame
  for (let from = 0; from === 0 || from < pids.length; from += PIDS_PER_FRAME_MAX) {
    const chunk = pids.slice(from, from + PIDS_PER_FRAME_MAX)
    const refused = encodeFrame({ type: 'refused', ...frame, pids: chunk })
    effects.push({ type: 'send', connection, frame: [refused] })
  }
}

/**
 * Refuses sessions by their pids. Their DATA on the way needs no answer: that would end all
 * sessions of the connection.
 */
export function refuseSessions(
  receiver: Receiver,
  connection: ConnectionId,
  frame: Omit<RefusedFrame, 'type'>,
  effects: ReceiverEffect[],
): void {
  inviteLater(receiver, connection, frame.pids)
  refuse(connection, frame, effects)
}

/** Notes the connection on which these pids are asked to offer again, once they are members. */
export function inviteLater(
  { refusedPeers }: Receiver,
  connection: ConnectionId,
  pids: readonly Pid[],
): void {
  for (const pid of pids) {
    const others = (refusedPeers.get(pid) ?? EMPTY_LIST).filter((other) => other !== connection)
    const connections = [...others.slice(1 - CONNECTIONS_PER_PID_MAX), connection]
    remember(refusedPeers, pid, connections, REFUSED_PEERS_MAX)
  }
}

/** Invites back the process that the session's sender has superseded, if it is still connected. */
export function recallFormer(session: InboundSession, effects: ReceiverEffect[]): void {
  const { pid, formerConnection } = session
  if (formerConnection === undefined) return
  session.formerConnection = undefined
  const detail = `the other process of node ${pid} is gone`
  refuse(formerConnection, { nonce: 0, pids: [pid], reason: 'hello-required', detail }, effects)
}

/**
 * Reports a refusal once, until the pid is accepted, refused for another reason, or forgotten. The
 * node bounds the events that follow from made-up pids.
 */
export function reportRefusal(
  { reportedRefusals }: Receiver,
  pid: Pid,
  reason: RefusalReason,
  detail: string,
  effects: ReceiverEffect[],
): void {
  if (reportedRefusals.get(pid) === reason) return
  remember(reportedRefusals, pid, reason, REFUSED_PEERS_MAX)
  effects.push({ type: 'refused-peer', pid, reason, detail })
}

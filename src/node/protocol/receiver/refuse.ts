/** Sends REFUSED frames to callers, and reports each refusal as a local event. */
import type { ConnectionId } from '../../../common/ports/transport.ts'
import type { InboundSession } from '../session/inbound-session.ts'
import type { Pid } from '../../../common/model/pid.ts'
import type { Receiver, ReceiverEffect } from './receiver-state.ts'
import type { RefusalReason } from '../../../common/model/node-event.ts'
import { EMPTY_LIST } from '../../../common/base/list.ts'
import { PIDS_PER_FRAME_MAX, type RefusedFrame } from '../wire/frames.ts'
import { encodeFrame } from '../wire/encode-frame.ts'
import { remember } from '../../../common/base/remember.ts'

/** The most refused pids to remember, because a caller can make up any number of pids. */
const REFUSED_PEERS_MAX = 4096
/**
 * The most connections to remember per refused pid. Anyone can claim a non-member's pid, so one is
 * not enough to reach its real owner.
 */
const CONNECTIONS_PER_PID_MAX = 16

/** Sends REFUSED, split into several frames if there are too many pids. */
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
 * Refuses the sessions of `frame.pids`, and remembers them so that their in-flight DATA is ignored.
 * Answering that DATA would reset every session on the connection.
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

/**
 * Remembers `connection` for these pids, so that they can be invited to retry on it once they
 * become members.
 */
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

/**
 * Invites back the process that this session's sender displaced from its pid, if it is still
 * connected.
 */
export function recallFormer(session: InboundSession, effects: ReceiverEffect[]): void {
  const { pid, formerConnection } = session
  if (formerConnection === undefined) return
  session.formerConnection = undefined
  const detail = `the other process of node ${pid} is gone`
  refuse(formerConnection, { nonce: 0, pids: [pid], reason: 'hello-required', detail }, effects)
}

/**
 * Emits `refused-peer`, unless it would repeat the last refusal reported for this pid. The node
 * separately limits the events that made-up pids can cause.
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

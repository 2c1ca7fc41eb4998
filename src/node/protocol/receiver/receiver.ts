/**
 * The state machine of a receiver: accepts the sessions of members, turns DATA into batches for the
 * inbox, and acknowledges the entries that the inbox has settled.
 */
import { EMPTY_LIST } from '../../../common/base/list.ts'
import type { ConnectionId } from '../../../common/ports/transport.ts'
import type { Pid } from '../../../common/model/pid.ts'
import type { Receiver, ReceiverContext, ReceiverEffect, ReceiverEvent } from './receiver-state.ts'
import {
  addRejections,
  discardUnsettled,
  repeatTaken,
  sessionReport,
  settleEarly,
  settleEntries,
} from '../session/inbound-session.ts'
import { encodeFrame } from '../wire/encode-frame.ts'
import { flushAcks, scheduleAck, scheduleReport, sendBye, sendTaken } from './acks.ts'
import { answerMemberRequest } from './member-requests.ts'
import { onCallerFrame, onUnexpectedFrame } from './caller-frames.ts'
import { disconnectFormerKeys } from './receiver-keys.ts'
import { recallFormer, refuse, refuseSessions } from './refuse.ts'

/**
 * Applies one event to a receiver: called once per frame, flush or batch, never per envelope. It
 * needs no timer, and uses randomness only for challenges.
 *
 * The caller must
 *
 * - perform the effects in order, and all of them before the next step;
 * - report every entry of a `deliver` effect exactly once: with `settled` (in order), `taken-early`
 *   (out of order), or `discarded` (all unsettled entries of the session, which the sender
 *   resends);
 * - apply `flush` if `pendingAcks` is not empty after a step: in the next microtask if `ackNow` is
 *   set, else after a short delay;
 * - apply `bye` once, when it closes.
 */
export function stepReceiver(
  receiver: Receiver,
  event: ReceiverEvent,
  context: ReceiverContext,
): readonly [Receiver, readonly ReceiverEffect[]] {
  const effects: ReceiverEffect[] = []
  switch (event.type) {
    case 'frame':
      // Ignore frames after BYE. A session opened now would end with the process, leaving its
      // entries' outcome unknown.
      if (receiver.saidBye) break
      onCallerFrame(receiver, event.connection, event.frame, context, effects)
      break
    case 'unexpected':
      if (!receiver.saidBye) onUnexpectedFrame(receiver, event.connection, effects)
      break
    case 'disconnected':
      onDisconnected(receiver, event.connection, effects)
      break
    case 'members':
      for (const pid of [...receiver.members]) {
        if (!event.pids.has(pid)) removeMember(receiver, pid, effects)
      }
      addMembers(receiver, event.pids, effects)
      disconnectFormerKeys(receiver, effects)
      break
    case 'keys':
      disconnectFormerKeys(receiver, effects)
      break
    case 'add-member':
      addMembers(receiver, [event.pid], effects)
      break
    case 'remove-member':
      removeMember(receiver, event.pid, effects)
      break
    case 'answer':
      answerMemberRequest(receiver, event.request, event.answer, effects, event.profile)
      break
    case 'settled': {
      const { session, count, bytes, rejections } = event
      settleEntries(session, count, bytes)
      addRejections(session, rejections)
      if (rejections.length > 0) receiver.ackNow = true
      scheduleAck(receiver, session)
      break
    }
    case 'taken-early':
      settleEarly(event.session, event.ranges, event.bytes, event.isFinished)
      scheduleAck(receiver, event.session)
      break
    case 'discarded':
      discardUnsettled(event.session)
      scheduleAck(receiver, event.session)
      break
    case 'pause':
      receiver.paused = event.paused
      receiver.ackNow = true
      for (const session of receiver.sessions.values()) scheduleReport(receiver, session)
      break
    case 'flush':
      flushAcks(receiver, context.mustWait, effects)
      break
    case 'bye':
      receiver.saidBye = true
      sendBye(receiver, effects)
  }
  return [receiver, effects]
}

/** Forgets a closed connection, but keeps its sessions so that their senders can resume them. */
function onDisconnected(
  { requesting, handshakes, sessions }: Receiver,
  connection: ConnectionId,
  effects: ReceiverEffect[],
): void {
  if (requesting.delete(connection) && !handshakes.has(connection)) return
  // If the connection's handshake was evicted, its pids are unknown, so check all sessions.
  for (const pid of handshakes.get(connection)?.pids ?? sessions.keys()) {
    const session = sessions.get(pid)
    if (session === undefined) continue
    if (session.formerConnection === connection) session.formerConnection = undefined
    if (session.connection !== connection) continue
    session.connection = undefined
    // Invite the displaced process back: it may have lost the pid to a delayed offer from a dead
    // process.
    recallFormer(session, effects)
  }
  handshakes.delete(connection)
}

function addMembers(receiver: Receiver, pids: Iterable<Pid>, effects: ReceiverEffect[]): void {
  const joinable = new Map<ConnectionId, Pid[]>()
  for (const pid of pids) {
    if (receiver.members.has(pid)) continue
    receiver.members.add(pid)
    for (const connection of receiver.refusedPeers.get(pid) ?? EMPTY_LIST) {
      const others = joinable.get(connection)
      if (others === undefined) joinable.set(connection, [pid])
      else others.push(pid)
    }
    receiver.refusedPeers.delete(pid)
  }
  for (const [connection, joining] of joinable) {
    const refusal = { nonce: 0, reason: 'hello-required', detail: 'now a member' } as const
    refuse(connection, { ...refusal, pids: joining }, effects)
  }
}

/** Ends a removed member's session, and sends it REFUSED with the final settled position. */
function removeMember(receiver: Receiver, pid: Pid, effects: ReceiverEffect[]): void {
  receiver.members.delete(pid)
  // Forget the pid's byte count: the inbox drops its entries without reporting them.
  receiver.leftBuffers.delete(pid)
  // Forget the pid's refusals, so that superseded processes are not invited back if it is added
  // again.
  receiver.refusedPeers.delete(pid)
  const session = receiver.sessions.get(pid)
  if (session === undefined) return
  receiver.sessions.delete(pid)
  const { connection, epoch, toEpoch, settled } = session
  if (connection === undefined) return
  // Send an ACK first. REFUSED cannot list rejections, so the sender would count rejected entries
  // as delivered.
  effects.push({
    type: 'send',
    connection,
    frame: [encodeFrame({ type: 'ack', sessions: [sessionReport(session, 0, 0)] })],
  })
  repeatTaken(session)
  sendTaken(receiver, session, effects)
  const final = { incarnation: receiver.incarnation, epoch, toEpoch, settled }
  const detail = `node ${receiver.pid} has removed node ${pid} from its peers`
  refuseSessions(
    receiver,
    connection,
    { nonce: 0, pids: [pid], reason: 'not-a-member', detail, final },
    effects,
  )
}

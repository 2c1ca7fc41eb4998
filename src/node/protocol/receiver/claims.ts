/** Resolves conflicts between processes that use the same pid. The newest live process wins. */
import { describeSuperseded } from '../../../common/model/superseded.ts'
import type { ConnectionId } from '../../../common/ports/transport.ts'
import type { Pid } from '../../../common/model/pid.ts'
import type { Receiver, ReceiverEffect } from './receiver-state.ts'
import type { SessionOffer } from '../wire/frames.ts'
import { EMPTY_LIST, append } from '../../../common/base/list.ts'
import { describePidTaken } from '../../../common/model/node-event.ts'
import { scheduleReport } from './acks.ts'
import { recallFormer, refuse, refuseSessions } from './refuse.ts'
import {
  CLAIM_MS,
  FORMER_INCARNATIONS_MAX,
  isSuperseded,
  silenceMsOf,
} from '../session/succession.ts'

/**
 * Refuses a process while a newer one with its pid is connected.
 * @returns whether it was refused
 */
export function refuseOlder(
  receiver: Receiver,
  connection: ConnectionId,
  nonce: number,
  { pid, incarnation }: SessionOffer,
  effects: ReceiverEffect[],
): boolean {
  const session = receiver.sessions.get(pid)
  const handshake = receiver.handshakes.get(connection)
  if (session === undefined || handshake === undefined) return false
  if (!isSuperseded(receiver, pid, incarnation, handshake.heardMs)) return false
  if (!handshake.pids.includes(pid)) handshake.pids = append(handshake.pids, pid)
  session.formerConnection = connection
  const detail = describeSuperseded(pid)
  refuseSessions(
    receiver,
    connection,
    { nonce, pids: [pid], reason: 'superseded', detail },
    effects,
  )
  return true
}

/**
 * Asks a process to repeat its session offer before it may displace a connected process with the
 * same pid. A delayed offer from a dead process could otherwise lock out its successor.
 * @returns whether it asked
 */
export function askAgain(
  { sessions }: Receiver,
  connection: ConnectionId,
  nonce: number,
  { pid, incarnation }: SessionOffer,
  effects: ReceiverEffect[],
): boolean {
  const session = sessions.get(pid)
  if (session?.connection === undefined || session.connection === connection) return false
  if (session.incarnation === incarnation || session.claimants.includes(connection)) return false
  session.claimants = [...session.claimants, connection].slice(-FORMER_INCARNATIONS_MAX)
  const detail = `another process runs node ${pid}: offer again to replace it`
  refuse(connection, { nonce, pids: [pid], reason: 'hello-required', detail }, effects)
  return true
}

/**
 * Handles a PING from a process that has lost its pid to a newer one. Invites it back if the newer
 * process has been silent for `CLAIM_MS`. After a shorter silence, probes the newer process by
 * reporting a gap: it answers with PING, or the send reveals a closed socket.
 */
export function checkClaims(
  receiver: Receiver,
  connection: ConnectionId,
  nowMs: number,
  effects: ReceiverEffect[],
): void {
  for (const pid of receiver.handshakes.get(connection)?.pids ?? EMPTY_LIST) {
    const session = receiver.sessions.get(pid)
    if (session?.formerConnection !== connection) continue
    const silenceMs = silenceMsOf(receiver, session, nowMs)
    if (silenceMs >= CLAIM_MS) recallFormer(session, effects)
    else if (silenceMs >= CLAIM_MS / 3) {
      session.missingFrom = session.received + 1
      scheduleReport(receiver, session)
    }
  }
}

/** Emits `pid-taken` if two processes with the same pid listen at different endpoints. */
export function reportClaim(
  { handshakes }: Receiver,
  pid: Pid,
  connections: readonly ConnectionId[],
  effects: ReceiverEffect[],
): void {
  const endpoints = connections.map((connection) => handshakes.get(connection)?.endpoint ?? '')
  const [former, present] = endpoints
  if (former === '' || present === '' || former === present) return
  const detail = describePidTaken(pid, endpoints)
  effects.push({ type: 'pid-taken', pid, endpoints, detail })
}

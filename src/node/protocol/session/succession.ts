/**
 * Decides between processes that run the same pid. Incarnations are random, so the newer process is
 * the one that made its first contact later.
 */
import type { Incarnation } from '../../../common/model/envelope.ts'
import type { Pid } from '../../../common/model/pid.ts'
import type { InboundSession, InboundSessions } from './inbound-session.ts'
import { EMPTY_LIST } from '../../../common/base/list.ts'

/** After this silence a process loses its claim: its host may be gone. */
export const CLAIM_MS = 9_000
/** More incarnations than can answer late, or run at the same time. */
export const FORMER_INCARNATIONS_MAX = 8

/** Returns for how long the sender of a session has sent nothing; Infinity without a connection. */
export function silenceMsOf(
  { handshakes }: Pick<InboundSessions, 'handshakes'>,
  { connection }: InboundSession,
  nowMs: number,
): number {
  const heardMs = connection === undefined ? undefined : handshakes.get(connection)?.heardMs
  return nowMs - (heardMs ?? -Infinity)
}

/** Returns whether a newer process of the pid is connected. */
export function isSuperseded(
  senders: InboundSessions | undefined,
  pid: Pid,
  incarnation: Incarnation,
  nowMs: number,
): boolean {
  const session = senders?.sessions.get(pid)
  if (senders === undefined || session?.predecessors.includes(incarnation) !== true) return false
  return silenceMsOf(senders, session, nowMs) < CLAIM_MS
}

/** Returns the processes that are older than one which replaces the sender of a session. */
export function predecessorsOf(
  incarnation: Incarnation,
  replaced: InboundSession | undefined,
): readonly Incarnation[] {
  if (replaced === undefined) return EMPTY_LIST
  const all = [...replaced.predecessors, replaced.incarnation]
  const rank = all.indexOf(incarnation)
  return rank < 0 ? all.slice(-FORMER_INCARNATIONS_MAX) : all.slice(0, rank)
}

/** Adds an older process that this node has called, but that may never have called back. */
export function addPredecessor(session: InboundSession, incarnation: Incarnation): void {
  const { predecessors } = session
  if (incarnation === session.incarnation || predecessors.includes(incarnation)) return
  session.predecessors = [...predecessors, incarnation].slice(-FORMER_INCARNATIONS_MAX)
}

/**
 * Decides which of several processes with the same pid is the newest. Incarnation ids are random,
 * so the order of first contact is used.
 */
import type { Incarnation } from '../../../common/model/envelope.ts'
import type { Pid } from '../../../common/model/pid.ts'
import type { InboundSession, InboundSessions } from './inbound-session.ts'
import { EMPTY_LIST } from '../../../common/base/list.ts'

/**
 * How long a process may be silent before an older one can reclaim its pid. Its host may be gone.
 */
export const CLAIM_MS = 9_000
/**
 * The most earlier incarnations to remember per pid. This exceeds the number that could answer late
 * or run concurrently.
 */
export const FORMER_INCARNATIONS_MAX = 8

/** Returns how long a session's sender has been silent; Infinity if it is disconnected. */
export function silenceMsOf(
  { handshakes }: Pick<InboundSessions, 'handshakes'>,
  { connection }: InboundSession,
  nowMs: number,
): number {
  const heardMs = connection === undefined ? undefined : handshakes.get(connection)?.heardMs
  return nowMs - (heardMs ?? -Infinity)
}

/** Returns whether a newer process with this pid is connected and has sent a frame recently. */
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

/**
 * Returns the incarnations that are older than `incarnation`, for a session that replaces
 * `replaced`.
 */
export function predecessorsOf(
  incarnation: Incarnation,
  replaced: InboundSession | undefined,
): readonly Incarnation[] {
  if (replaced === undefined) return EMPTY_LIST
  const all = [...replaced.predecessors, replaced.incarnation]
  const rank = all.indexOf(incarnation)
  return rank < 0 ? all.slice(-FORMER_INCARNATIONS_MAX) : all.slice(0, rank)
}

/**
 * Records an older incarnation that this node has connected to, but that may never have connected
 * back.
 */
export function addPredecessor(session: InboundSession, incarnation: Incarnation): void {
  const { predecessors } = session
  if (incarnation === session.incarnation || predecessors.includes(incarnation)) return
  session.predecessors = [...predecessors, incarnation].slice(-FORMER_INCARNATIONS_MAX)
}

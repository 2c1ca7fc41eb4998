/** Finds a peer that has just called this node: its link may wait for a process that is gone. */
import type { Incarnation } from '../../../common/model/envelope.ts'
import type { OutboundSession } from '../session/outbound-session.ts'
import type { StepContext } from '../../../common/model/step.ts'
import type { Link, LinkEffect } from './link-state.ts'
import { isSuperseded } from '../session/succession.ts'
import { describeRestart, dial, disconnect, restartTimeout } from './handshake.ts'
import { sendPing } from './timers.ts'

/** Returns whether a newer process of the peer is connected to the local node of a session. */
export function hasSuccessor(
  { localNode, to }: OutboundSession,
  incarnation: Incarnation | undefined,
  nowMs: number,
): boolean {
  return incarnation !== undefined && isSuperseded(localNode.senders, to, incarnation, nowMs)
}

/**
 * Ends the back-off, or limits an attempt that may have begun before the peer listened. A peer can
 * cause one attempt per `restartMs`.
 */
export function onPeerStarted(link: Link, context: StepContext, effects: LinkEffect[]): void {
  const { nowMs } = context
  if (link.phase === 'open') return leaveSuperseded(link, context, effects)
  if (link.sessions.size === 0) return
  link.allDirty = true
  link.isPeerWaiting = true
  // The restarted peer has refused none of them.
  for (const session of link.sessions.values()) {
    session.retryAtMs = Math.min(session.retryAtMs, nowMs)
  }
  if (link.phase === 'disconnected') {
    link.redialAtMs = Math.min(link.redialAtMs, Math.max(nowMs, link.earlyDialAtMs))
    if (link.redialAtMs <= nowMs) dial(link, context, effects)
  } else if (link.connectDeadlineMs < Infinity && mayMissPeer(link)) {
    link.connectDeadlineMs = Math.min(link.connectDeadlineMs, nowMs + link.tuning.restartMs)
  }
}

/** Gives an attempt its whole time limit once a listener has accepted it. */
export function onAccepted(link: Link, context: StepContext): void {
  if (link.isAccepted) return
  link.isAccepted = true
  if (link.isPeerWaiting) restartTimeout(link, false, context)
}

/**
 * Returns whether the attempt may wait for a lost host or an earlier process. Otherwise the peer is
 * only slow, as when a large cluster starts, and another attempt would add to its load.
 */
function mayMissPeer({ isAccepted, sessions }: Link): boolean {
  if (!isAccepted) return true
  for (const { receiver } of sessions.values()) if (receiver !== undefined) return true
  return false
}

/**
 * Stops sending to a superseded process, and disconnects. If entries are unacknowledged, it first
 * waits for PONG or `restartMs`: their ACK, or BYE, may be on the way.
 */
export function leaveSuperseded(link: Link, context: StepContext, effects: LinkEffect[]): void {
  if (link.phase !== 'open' || link.isLeaving) return
  const sessions = [...link.sessions.values()].filter(({ status }) => status === 'established')
  if (!sessions.some((one) => hasSuccessor(one, one.receiver?.incarnation, context.nowMs))) return
  if (sessions.every(({ buffer }) => buffer.unacked === 0)) {
    return disconnect(link, describeRestart(link), context, effects)
  }
  link.isLeaving = true
  link.allDirty = true
  link.connectDeadlineMs = context.nowMs + link.tuning.restartMs
  sendPing(link, context, effects)
}

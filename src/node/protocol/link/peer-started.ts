/**
 * Reconnects promptly to a peer that has just connected to this node, since the outgoing link may
 * still be waiting for its previous process.
 */
import type { Incarnation } from '../../../common/model/envelope.ts'
import type { OutboundSession } from '../session/outbound-session.ts'
import type { StepContext } from '../../../common/model/step.ts'
import type { Link, LinkEffect } from './link-state.ts'
import { isSuperseded } from '../session/succession.ts'
import { describeRestart, dial, disconnect, restartTimeout } from './handshake.ts'
import { sendPing } from './timers.ts'

/**
 * Returns whether a newer process of the peer than `incarnation` is connected to the session's
 * local node.
 */
export function hasSuccessor(
  { localNode, to }: OutboundSession,
  incarnation: Incarnation | undefined,
  nowMs: number,
): boolean {
  return incarnation !== undefined && isSuperseded(localNode.senders, to, incarnation, nowMs)
}

/**
 * Reacts to an incoming connection from the peer: ends the back-off, or shortens a dial that may
 * have begun before the peer was listening. A peer can trigger one dial per `restartMs`.
 */
export function onPeerStarted(link: Link, context: StepContext, effects: LinkEffect[]): void {
  const { nowMs } = context
  if (link.phase === 'open') return leaveSuperseded(link, context, effects)
  if (link.sessions.size === 0) return
  link.allDirty = true
  link.isPeerWaiting = true
  // End the back-off of refused sessions too: the peer may have restarted since it refused them.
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

/** Restores a shortened connect timeout once the remote end has accepted the connection. */
export function onAccepted(link: Link, context: StepContext): void {
  if (link.isAccepted) return
  link.isAccepted = true
  if (link.isPeerWaiting) restartTimeout(link, false, context)
}

/**
 * Returns whether the current dial may be stuck on a dead host or the peer's previous process. If
 * not, the peer is only slow, as when a large cluster starts, and redialing would add to its load.
 */
function mayMissPeer({ isAccepted, sessions }: Link): boolean {
  if (!isAccepted) return true
  for (const { receiver } of sessions.values()) if (receiver !== undefined) return true
  return false
}

/**
 * Disconnects from a peer process that a newer one has replaced. If entries are unacknowledged,
 * stops sending and first waits for a PONG, up to `restartMs`, because their ACK or BYE may be on
 * the way.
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

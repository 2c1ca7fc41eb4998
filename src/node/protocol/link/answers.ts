/** Applies the frames of a listener: CHALLENGE, WELCOME, REFUSED, ACK, TAKEN, PONG and BYE. */
import type {
  AckFrame,
  ByeFrame,
  ChallengeFrame,
  FinalPosition,
  RefusedFrame,
  SessionReport,
  TakenFrame,
  WelcomeFrame,
  WireFrame,
} from '../wire/frames.ts'
import type { Link, LinkEffect, LinkEvent } from './link-state.ts'
import type { RefusalReason } from '../../../common/model/node-event.ts'
import type { StepContext } from '../../../common/model/step.ts'
import { type OutboundSession, noteProgress } from '../session/outbound-session.ts'
import { disconnect, disconnectUnknown, suspend, suspendAll } from './handshake.ts'
import { sendHello, sendJoin, sendProofs } from './handshake.ts'
import { failUnacked, failRejected, requeue, requeueInDoubt } from '../session/settlement.ts'
import { applyReport, resetSequence, rewind, settleTaken } from '../session/settlement.ts'
import { FEATURES } from '../wire/features.ts'
import { NOTHING_DELIVERED } from '../session/entries.ts'
import { dropForOthers, dropInDoubt, dropUnacceptable } from '../session/outbound-session.ts'
import { EMPTY_LIST, append } from '../../../common/base/list.ts'
import { markReady } from './send.ts'
import { hasSuccessor } from './peer-started.ts'
import { sendPing } from './timers.ts'
import { backOffDelayMs } from '../../../common/base/back-off.ts'
import { awaitsMainLink, describeRestart } from './handshake.ts'

/** A REFUSED frame that ends a session, unlike `hello-required`. */
type Refusal = RefusedFrame & { readonly reason: RefusalReason }

/** Applies one frame of the receiver to the link and its sessions. */
export function onAnswer(
  link: Link,
  frame: WireFrame,
  context: StepContext,
  effects: LinkEffect[],
): void {
  switch (frame.type) {
    case 'challenge':
      onChallenge(link, frame, context, effects)
      return
    case 'welcome':
      onWelcome(link, frame, context, effects)
      return
    case 'refused':
      onRefused(link, frame, context, effects)
      return
    case 'ack':
      onAck(link, frame, context, effects)
      return
    case 'taken':
      onTaken(link, frame, context, effects)
      return
    case 'pong':
      if (frame.token !== link.pingToken || link.pingSentMs === undefined) return
      if (link.isLeaving) disconnect(link, describeRestart(link), context, effects)
      else onPong(link, context, effects)
      return
    case 'bye':
      onBye(link, frame, context, effects)
      return
    default:
      effects.push({ type: 'bad-frame', detail: `unexpected ${frame.type} from a receiver` })
  }
}

function onChallenge(
  link: Link,
  { nonce, pid, incarnation, publicKey, challenge }: ChallengeFrame,
  context: StepContext,
  effects: LinkEffect[],
): void {
  if (nonce !== link.nonce || !link.keyed || link.recipient !== undefined) return
  const { cluster } = link
  link.recipient = { cluster, challenge, to: pid, toIncarnation: incarnation, publicKey }
  if (!disconnectUnknown(link, context, effects)) sendProofs(link, context, effects)
}

/**
 * Returns whether the listener has to name its key before it can speak of sessions. A node without
 * keys would take them unproven, and the holder of a removed key would keep them.
 */
function awaitsChallenge({ keyed, recipient }: Link): boolean {
  return keyed && recipient === undefined
}

/**
 * Frames of a connection arrive in order: every DATA, HELLO or JOIN that was sent before the PING
 * has been handled by now, or is lost. Sends the lost ones again.
 */
function onPong(link: Link, context: StepContext, effects: LinkEffect[]): void {
  const sentMs = link.pingSentMs ?? context.nowMs
  const roundTripMs = context.nowMs - sentMs
  link.pingSentMs = undefined
  link.skippedProbes = 0
  if (link.pingsAtStall !== link.pingCount) link.pingsAtStall = undefined
  link.unreadBytes = link.bytesSincePing
  let unanswered: OutboundSession[] = EMPTY_LIST
  let rewoundSincePing = false
  for (const session of link.sessions.values()) {
    const { status, reportedSincePing } = session
    if (status === 'established') session.roundTripMs = roundTripMs
    if (session.gapRewinds > 0 && session.gapRewoundMs > sentMs) rewoundSincePing = true
    else session.gapRewinds = 0
    // Two processes run with this pid: the receiver is not replaced by the other one.
    if (session.successor !== undefined && session.successor.sinceMs <= sentMs) {
      const dead = dropForOthers(session)
      effects.push({ type: 'settled', session, settlement: { ...NOTHING_DELIVERED, dead } })
      markReady(link, session)
    }
    if (status === 'established' && session.received < session.sentBeforePing) {
      rewind(session)
      markReady(link, session)
    }
    const notReported = link.pingRequestsReports && status === 'established' && !reportedSincePing
    if (status === 'requested' || notReported) unanswered = append(unanswered, session)
  }
  sendJoin(link, unanswered, context, effects)
  if (rewoundSincePing) sendPing(link, context, effects)
}

function onWelcome(
  link: Link,
  frame: WelcomeFrame,
  context: StepContext,
  effects: LinkEffect[],
): void {
  if (awaitsChallenge(link)) return
  if (link.channel !== undefined && isOfOtherProcess(link, frame)) {
    const reason = 'this channel and the main link to the peer reached two different processes'
    disconnect(link, reason, context, effects)
    return
  }
  if (isOfSuperseded(link, frame, context.nowMs)) {
    const reason = `${describeRestart(link)}, but the older process is answering at this address`
    disconnect(link, reason, context, effects)
    return
  }
  if (frame.nonce === link.nonce) markOpen(link)
  const features = frame.features & FEATURES
  const { maxMessageBytes, maxMessageValues } = frame
  const accepts = { maxMessageBytes, maxMessageValues, features }
  let joining: OutboundSession[] = EMPTY_LIST
  for (const report of frame.sessions) {
    const session = link.sessions.get(report.pid)
    // A late or repeated WELCOME states a former position.
    if (session?.status !== 'requested' || session.nonce !== frame.nonce) continue
    if (session.epoch !== report.epoch) continue
    markOpen(link)
    const { receiver } = session
    if (awaitsMainLink(link, session) && receiver?.incarnation !== frame.incarnation) {
      // Requests learn of a restart from the main link, and must do so before they are delivered.
      session.status = 'refused'
      session.retryAtMs = Infinity
      continue
    }
    const { toEpoch } = report
    const sameRecord =
      receiver?.incarnation === frame.incarnation &&
      receiver.toEpoch === toEpoch &&
      // A receiver that has settled less than it reported before has lost its record.
      report.settled >= session.settled
    if (!sameRecord && report.received > 0) {
      onFormerReceiver(session, effects)
      joining = append(joining, session)
      continue
    }
    if (!sameRecord)
      onReceiverRestarted(session, { incarnation: frame.incarnation, toEpoch }, effects)
    session.failingSinceMs = session.disconnectedSinceMs
    applySessionReport(session, report, context, effects)
    rewind(session)
    session.status = 'established'
    session.refusalCount = 0
    session.lastRefusal = undefined
    session.disconnectedSinceMs = undefined
    // Restart the stall timer: nothing could be settled while the session was disconnected.
    session.stalledSinceMs = context.nowMs
    session.accepts = accepts
    const dead = dropForOthers(session).concat(dropUnacceptable(session))
    if (dead.length > 0) {
      effects.push({ type: 'settled', session, settlement: { ...NOTHING_DELIVERED, dead } })
    }
    link.dirty = append(link.dirty, session)
    markReady(link, session)
    effects.push({ type: 'established', session })
  }
  sendJoin(link, joining, context, effects)
}

function isOfOtherProcess({ sessions }: Link, frame: WelcomeFrame): boolean {
  return frame.sessions.some(({ pid }) => {
    const expected = sessions.get(pid)?.mainReceiver
    return expected !== undefined && expected !== frame.incarnation
  })
}

function isOfSuperseded({ sessions }: Link, frame: WelcomeFrame, nowMs: number): boolean {
  return frame.sessions.some(({ pid }) => {
    const session = sessions.get(pid)
    if (session?.status !== 'requested' || session.nonce !== frame.nonce) return false
    return hasSuccessor(session, frame.incarnation, nowMs)
  })
}

/** The receiver answered the handshake: the connection works, even if a session was refused. */
function markOpen(link: Link): void {
  if (link.phase !== 'open' || link.failedSinceOpen) link.allDirty = true
  if (link.phase !== 'open') link.pingsAtStall = undefined
  link.phase = 'open'
  link.attempts = 0
  link.isPeerWaiting = false
  link.earlyDialAtMs = -Infinity
  link.failedSinceOpen = false
  link.failure = undefined
  link.saidBye = false
}

function onReceiverRestarted(
  session: OutboundSession,
  receiver: NonNullable<OutboundSession['receiver']>,
  effects: LinkEffect[],
): void {
  // Not if the same incarnation has lost its record: it may have delivered the entries before.
  const newIncarnation = receiver.incarnation !== session.receiver?.incarnation
  if (session.localNode.limits.resendOnRestart && newIncarnation) requeueInDoubt(session)
  // An earlier process is back, for a session with a new epoch: it may have delivered them.
  const isBack = session.inDoubt?.incarnations.has(receiver.incarnation) === true
  const unacked = failUnacked(session, 'peer-restarted')
  const dead = isBack ? unacked.concat(dropInDoubt(session)) : unacked
  resetSequence(session, receiver)
  if (dead.length > 0) {
    effects.push({ type: 'settled', session, settlement: { ...NOTHING_DELIVERED, dead } })
  }
}

/**
 * An earlier process of the peer is back, and has its record: it would take the next entries, which
 * are numbered from 1 again, for received ones. It has a new record for a new epoch. What is in
 * doubt may be what it has received, and must not be delivered to it twice.
 */
function onFormerReceiver(session: OutboundSession, effects: LinkEffect[]): void {
  const dead = failUnacked(session, 'peer-restarted').concat(dropInDoubt(session))
  resetSequence(session, undefined)
  if (dead.length > 0) {
    effects.push({ type: 'settled', session, settlement: { ...NOTHING_DELIVERED, dead } })
  }
}

function onAck(link: Link, frame: AckFrame, context: StepContext, effects: LinkEffect[]): void {
  for (const report of frame.sessions) {
    const session = sessionOf(link, report)
    if (session === undefined) continue
    applySessionReport(session, report, context, effects)
    if (report.gap) rewindForGap(link, session, context, effects)
    markReady(link, session)
  }
}

function onTaken(link: Link, frame: TakenFrame, context: StepContext, effects: LinkEffect[]): void {
  const session = sessionOf(link, frame)
  if (session === undefined) return
  const settlement = settleTaken(session, frame.ranges)
  if (settlement.delivered === 0) return
  noteProgress(session, context.nowMs)
  effects.push({ type: 'settled', session, settlement })
  markReady(link, session)
}

/**
 * Settles what DATA of the other direction acknowledges. It may be older than the last ACK, which
 * comes over another connection: then it changes nothing. It is no answer of this connection, and
 * does not count as one.
 */
export function onAcknowledged(
  link: Link,
  { session, incarnation, acknowledgement }: Extract<LinkEvent, { readonly type: 'acknowledged' }>,
  context: StepContext,
  effects: LinkEffect[],
): void {
  const { epoch, toEpoch, settled } = acknowledgement
  if (sessionOf(link, { pid: session.localNode.pid, epoch, toEpoch }) !== session) return
  if (session.receiver?.incarnation !== incarnation || settled <= session.settled) return
  if (link.waitingSinceMs !== undefined) link.waitingSinceMs = context.nowMs
  const received = Math.max(settled, session.received)
  applyPosition(session, { settled, received, rejections: EMPTY_LIST }, context, effects)
  markReady(link, session)
}

/**
 * Rewinds at most once per round trip, which a PING measures: a rewind writes up to a window again,
 * and what was written before is then still on the wire. Where PING or PONG may be lost, it rewinds
 * a few times more; a receiver that reads nothing cannot make it write without end.
 */
function rewindForGap(
  link: Link,
  session: OutboundSession,
  context: StepContext,
  effects: LinkEffect[],
): void {
  const { gapRewinds, gapRewoundMs } = session
  const { gapRewindsMax, gapRewindMs } = link.tuning
  if (gapRewinds >= gapRewindsMax) return
  if (gapRewinds > 0 && context.nowMs < gapRewoundMs + gapRewindMs) return
  session.gapRewinds++
  session.gapRewoundMs = context.nowMs
  rewind(session)
  if (link.pingSentMs === undefined) sendPing(link, context, effects)
}

/** Returns the session of a report; undefined if the report is of an earlier session. */
function sessionOf(
  link: Link,
  { pid, epoch, toEpoch }: Pick<SessionReport, 'pid' | 'epoch' | 'toEpoch'>,
): OutboundSession | undefined {
  const session = link.sessions.get(pid)
  if (session?.status !== 'established' || session.epoch !== epoch) return undefined
  return session.receiver?.toEpoch === toEpoch ? session : undefined
}

function applySessionReport(
  session: OutboundSession,
  report: SessionReport,
  context: StepContext,
  effects: LinkEffect[],
): void {
  session.credit = report.credit
  session.replyCredit = report.replyCredit
  session.reportedSincePing = true
  if (report.credit === 0) noteProgress(session, context.nowMs)
  applyPosition(session, report, context, effects)
}

function applyPosition(
  session: OutboundSession,
  position: Pick<SessionReport, 'settled' | 'received' | 'rejections'>,
  context: StepContext,
  effects: LinkEffect[],
): void {
  const settlement = applyReport(session, position)
  if (session.rttSequence !== 0 && session.received >= session.rttSequence) {
    session.roundTripMs = context.nowMs - session.rttStartMs
    session.rttSequence = 0
  }
  if (settlement.delivered === 0 && settlement.dead.length === 0) return
  noteProgress(session, context.nowMs)
  effects.push({ type: 'settled', session, settlement })
}

function onRefused(
  link: Link,
  frame: RefusedFrame,
  context: StepContext,
  effects: LinkEffect[],
): void {
  const { reason } = frame
  if (frame.pids.length > 0) {
    if (awaitsChallenge(link)) return
    let joining: OutboundSession[] = EMPTY_LIST
    for (const pid of frame.pids) {
      const session = link.sessions.get(pid)
      if (session === undefined || isStale(session, frame)) continue
      markOpen(link)
      if (reason === 'hello-required') joining = append(joining, session)
      else onSessionRefused(link, session, { ...frame, reason }, context, effects)
    }
    sendJoin(link, joining, context, effects)
  } else if (frame.nonce !== link.nonce && frame.nonce !== 0) {
    // It answers an earlier HELLO.
  } else if (reason === 'hello-required') {
    suspendAll(link, context.nowMs)
    sendHello(link, context, effects)
  } else {
    const refusal = { ...frame, reason }
    for (const session of link.sessions.values())
      onSessionRefused(link, session, refusal, context, effects)
    disconnect(link, undefined, context, effects)
    // Do not redial at once: the same process will still be listening.
    for (const { retryAtMs } of link.sessions.values()) {
      link.redialAtMs = Math.max(link.redialAtMs, retryAtMs)
    }
  }
}

/** Returns whether a REFUSED answers an earlier offer, or ends an earlier session. */
function isStale(session: OutboundSession, { nonce, final }: RefusedFrame): boolean {
  if (nonce !== 0) return session.status !== 'requested' || nonce !== session.nonce
  return final !== undefined && !matchesSession(session, final)
}

function matchesSession({ epoch, receiver }: OutboundSession, final: FinalPosition): boolean {
  if (final.epoch !== epoch || final.toEpoch !== receiver?.toEpoch) return false
  return final.incarnation === receiver.incarnation
}

function onSessionRefused(
  link: Link,
  session: OutboundSession,
  refusal: Refusal,
  context: StepContext,
  effects: LinkEffect[],
): void {
  const { final, reason, detail, truePid } = refusal
  // While the session is requested, rejections may be unknown: do not settle entries as delivered.
  if (final !== undefined && session.status === 'established' && matchesSession(session, final)) {
    // Entries behind the final position were not delivered.
    const settlement = applyReport(session, { ...final, received: final.settled, rejections: [] })
    const dead = failRejected(session, reason)
    resetSequence(session, undefined)
    effects.push({ type: 'settled', session, settlement: { ...settlement, dead } })
  }
  suspend(session, context.nowMs)
  const {
    backOffBaseMs,
    backOffMaxMs,
    notMemberRetryBaseMs,
    notMemberRetryMaxMs,
    supersededRetryMs,
  } = link.tuning
  // The receiver sends `hello-required` to a node that becomes a member; retries are a fallback.
  const notMember = reason === 'not-a-member'
  const baseMs = notMember ? notMemberRetryBaseMs : backOffBaseMs * 10
  const maxMs = notMember ? notMemberRetryMaxMs : backOffMaxMs
  const delayMs = backOffDelayMs(session.refusalCount++, baseMs, maxMs, 1, context.random())
  session.retryAtMs = context.nowMs + (reason === 'superseded' ? supersededRetryMs : delayMs)
  session.status = 'refused'
  link.dirty = append(link.dirty, session)
  if (session.lastRefusal?.reason === reason) return
  session.lastRefusal = { reason, detail }
  effects.push({ type: 'refused', session, reason, detail, truePid })
}

/**
 * The receiver closes. BYE reports every session, because earlier ACKs may be lost. The entries
 * behind `settled` were not delivered: they are queued for the next incarnation.
 */
function onBye(link: Link, frame: ByeFrame, context: StepContext, effects: LinkEffect[]): void {
  for (const report of frame.sessions) {
    const session = sessionOf(link, report)
    if (session === undefined) continue
    applySessionReport(session, report, context, effects)
    requeue(session)
    resetSequence(session, undefined)
  }
  link.saidBye = true
  disconnect(link, 'the peer shut down', context, effects)
}

/**
 * The handshake of a link: dials, sends HELLO, JOIN and LEAVE, and schedules the next dial after a
 * failure.
 */
import type { ProvenOffer, SessionOffer } from '../wire/frames.ts'
import type { Link, LinkEffect, LinkRecipient } from './link-state.ts'
import type { StepContext } from '../../../common/model/step.ts'
import type { OutboundSession } from '../session/outbound-session.ts'
import { EMPTY_LIST, append } from '../../../common/base/list.ts'
import { FEATURES } from '../wire/features.ts'
import { PIDS_PER_FRAME_MAX, PROTOCOL_VERSION } from '../wire/frames.ts'
import { describeUnknownKey, keysFor, knowsListener } from './listener-key.ts'
import { prove } from '../proof.ts'
import { encodeFrame } from '../wire/encode-frame.ts'
import { backOffDelayMs } from '../../../common/base/back-off.ts'
import { rewind } from '../session/settlement.ts'
import { clusterText } from '../wire/channel-text.ts'

/** The number of possible nonces. They start at 1, because 0 marks an unsolicited REFUSED. */
const NONCE_RANGE = 2 ** 30

/** Returns whether a session may be requested now: false during the back-off after a refusal. */
export function mayJoin(session: OutboundSession, nowMs: number): boolean {
  return session.status !== 'refused' || session.retryAtMs <= nowMs
}

/**
 * Returns whether this is a channel's link that must wait for the peer's main link before it dials.
 */
export function awaitsMainLink(link: Link, session: OutboundSession): boolean {
  return link.channel !== undefined && session.mainReceiver === undefined
}

/**
 * Makes a channel's link connect, without a back-off, to the peer process that the main link has
 * reached.
 */
export function followMainLink(
  link: Link,
  session: OutboundSession,
  context: StepContext,
  effects: LinkEffect[],
): void {
  const { mainReceiver, receiver, status } = session
  link.allDirty = true
  if (mainReceiver === undefined || link.sessions.get(session.localNode.pid) !== session) return
  if (status === 'refused') session.retryAtMs = context.nowMs
  if (status === 'established' && receiver?.incarnation !== mainReceiver) {
    disconnect(link, 'the peer restarted', context, effects)
  }
  if (link.phase === 'disconnected') dial(link, context, effects)
}

/** Returns the reason to report when the link disconnects because the peer has a newer process. */
export function describeRestart({ to }: Link): string {
  return `a newer process is running as node ${to}`
}

/** Returns whether any of the link's sessions may be requested now. */
export function anyMayJoin(link: Link, nowMs: number): boolean {
  for (const session of link.sessions.values()) {
    if (mayJoin(session, nowMs) && !awaitsMainLink(link, session)) return true
  }
  return false
}

/**
 * Starts the handshake by sending HELLO, which requests the link's sessions. Nodes with keys
 * request their sessions in PROOF instead, once CHALLENGE has arrived.
 */
export function sendHello(link: Link, context: StepContext, effects: LinkEffect[]): void {
  sendLeave(link, effects)
  // Start the timeout only once, so that a listener cannot extend it by demanding HELLO repeatedly.
  if (link.phase !== 'handshake') {
    link.connectDeadlineMs = context.nowMs + link.tuning.connectTimeoutMs
  }
  link.phase = 'handshake'
  link.lastReceivedMs = context.nowMs
  link.pingSentMs = undefined
  link.skippedProbes = 0
  link.unreadBytes = 0
  link.bytesSincePing = 0
  link.unresponsive = false
  link.isLeaving = false
  link.nonce = randomNonce(context)
  link.recipient = undefined
  const joining = link.keyed ? EMPTY_LIST : joinable(link, context.nowMs)
  const offered = joining.slice(0, PIDS_PER_FRAME_MAX)
  const frame = {
    type: 'hello',
    version: PROTOCOL_VERSION,
    nonce: link.nonce,
    cluster: clusterText(link.cluster, link.channel),
    to: link.to,
    features: FEATURES,
    endpoint: link.ownEndpoint,
    keyed: link.keyed,
    asks: false,
    offers: offered.map(sessionOffer),
  } as const
  effects.push({ type: 'send', frame: [encodeFrame(frame)] })
  for (const session of offered) markRequested(session, link.nonce, context.nowMs)
  sendJoin(link, joining.slice(PIDS_PER_FRAME_MAX), context, effects)
  link.pendingJoins = EMPTY_LIST
  link.allDirty = true
}

/** Answers CHALLENGE with PROOF frames, which authenticate and request the link's sessions. */
export function sendProofs(link: Link, context: StepContext, effects: LinkEffect[]): void {
  link.pendingJoins = EMPTY_LIST
  const joining = joinable(link, context.nowMs)
  // Send PROOF even without sessions, because the WELCOME confirms that the connection works.
  const offered = joining.slice(0, PIDS_PER_FRAME_MAX)
  sendOffers(link, offered, link.nonce, context, effects)
  sendJoin(link, joining.slice(PIDS_PER_FRAME_MAX), context, effects)
}

/**
 * Returns the sessions to request on a new connection. Sessions refused with `not-a-member` or
 * `no-channel` skip their back-off, because the receiver later invites them on the connection where
 * they last tried.
 */
function joinable(link: Link, nowMs: number): OutboundSession[] {
  let joining: OutboundSession[] = EMPTY_LIST
  for (const session of link.sessions.values()) {
    const reason = session.lastRefusal?.reason
    const isInvitedLater = reason === 'not-a-member' || reason === 'no-channel'
    if (!isInvitedLater && !mayJoin(session, nowMs)) continue
    if (knowsListener(link, session)) joining = append(joining, session)
  }
  return joining
}

/**
 * Requests `sessions` after HELLO, with JOIN or, with keys, PROOF. Skips nodes that do not trust
 * the listener's key. Does nothing while CHALLENGE is awaited, because its answer requests every
 * session.
 */
export function sendJoin(
  link: Link,
  sessions: readonly OutboundSession[],
  context: StepContext,
  effects: LinkEffect[],
): void {
  if (link.keyed && link.recipient === undefined) return
  const joining = link.keyed ? sessions.filter((one) => knowsListener(link, one)) : sessions
  for (let from = 0; from < joining.length; from += PIDS_PER_FRAME_MAX) {
    const chunk = joining.slice(from, from + PIDS_PER_FRAME_MAX)
    sendOffers(link, chunk, randomNonce(context), context, effects)
  }
}

function sendOffers(
  link: Link,
  sessions: readonly OutboundSession[],
  nonce: number,
  context: StepContext,
  effects: LinkEffect[],
): void {
  sendLeave(link, effects)
  const { recipient } = link
  const frame =
    recipient === undefined
      ? ({ type: 'join', nonce, offers: sessions.map(sessionOffer) } as const)
      : ({ type: 'proof', nonce, offers: provenOffers(link, sessions, recipient) } as const)
  effects.push({ type: 'send', frame: [encodeFrame(frame)] })
  for (const session of sessions) {
    markRequested(session, nonce, context.nowMs)
    link.dirty = append(link.dirty, session)
  }
}

function provenOffers(
  { connectionKey }: Link,
  sessions: readonly OutboundSession[],
  recipient: LinkRecipient,
): ProvenOffer[] {
  const offers: ProvenOffer[] = []
  for (const session of sessions) {
    const { keys } = session.localNode
    if (keys === undefined) continue
    const own = keysFor(keys, connectionKey)
    offers.push(prove(own, sessionOffer(session), recipient.publicKey, recipient))
  }
  return offers
}

/** Sends JOIN for the sessions that were added since HELLO. */
export function joinPending(link: Link, context: StepContext, effects: LinkEffect[]): void {
  if (link.pendingJoins.length === 0) return
  if (link.phase !== 'handshake' && link.phase !== 'open') return
  const joining = link.pendingJoins.filter(
    (session) => session.status === 'new' && link.sessions.get(session.localNode.pid) === session,
  )
  link.pendingJoins = EMPTY_LIST
  sendJoin(link, joining, context, effects)
}

/** Sends LEAVE for the ended sessions. It must precede a JOIN of the same pid. */
export function sendLeave(link: Link, effects: LinkEffect[]): void {
  if (link.pendingLeaves.length === 0) return
  const ended = link.pendingLeaves
  link.pendingLeaves = EMPTY_LIST
  for (let from = 0; from < ended.length; from += PIDS_PER_FRAME_MAX) {
    const chunk = ended.slice(from, from + PIDS_PER_FRAME_MAX)
    effects.push({ type: 'send', frame: [encodeFrame({ type: 'leave', ended: chunk })] })
  }
}

export function dial(link: Link, context: StepContext, effects: LinkEffect[]): void {
  if (link.isPeerWaiting) link.earlyDialAtMs = context.nowMs + link.tuning.restartMs
  link.isPeerWaiting = false
  link.isAccepted = false
  link.phase = 'dialing'
  link.connectDeadlineMs = context.nowMs + link.tuning.connectTimeoutMs
  effects.push({ type: 'dial' })
}

/** Abandons the current connection attempt and dials again, without reporting a failure. */
export function dialAgain(link: Link, context: StepContext, effects: LinkEffect[]): void {
  const { failedSinceOpen, failure } = link
  disconnect(link, failure, context, effects)
  link.failedSinceOpen = failedSinceOpen
  dial(link, context, effects)
}

/** Suspends the connect timeout while the transport queues the dial, and otherwise restarts it. */
export function restartTimeout(link: Link, isQueued: boolean, context: StepContext): void {
  link.connectDeadlineMs = isQueued ? Infinity : context.nowMs + link.tuning.connectTimeoutMs
  // Force the next deadline to be recomputed from all sessions.
  link.allDirty = true
}

/**
 * Handles a change in one local node's keys for the peer. Requests its session if the listener's
 * key is now trusted, and suspends it if not. Other local nodes are unaffected.
 */
export function onKeysChanged(
  link: Link,
  session: OutboundSession,
  context: StepContext,
  effects: LinkEffect[],
): void {
  if (link.recipient === undefined) return
  if (link.sessions.get(session.localNode.pid) !== session) return
  const isOffered = session.status !== 'new'
  if (knowsListener(link, session) === isOffered) return
  if (!isOffered) {
    sendJoin(link, [session], context, effects)
    return
  }
  suspend(session, context.nowMs)
  session.status = 'new'
  link.dirty = append(link.dirty, session)
  disconnectUnknown(link, context, effects)
}

/**
 * Closes the connection if no local node trusts the listener's key.
 * @returns whether it was closed
 */
export function disconnectUnknown(
  link: Link,
  context: StepContext,
  effects: LinkEffect[],
): boolean {
  for (const session of link.sessions.values()) if (knowsListener(link, session)) return false
  disconnect(link, describeUnknownKey(link), context, effects)
  return true
}

/**
 * Disconnects from a misbehaving peer, and waits the maximum back-off, even if the peer connects to
 * us meanwhile.
 */
export function disconnectFlooder(link: Link, context: StepContext, effects: LinkEffect[]): void {
  const failure = 'the peer sent too many malformed, oversized or repeated frames'
  disconnect(link, failure, context, effects)
  link.redialAtMs = context.nowMs + link.tuning.backOffMaxMs
  link.earlyDialAtMs = link.redialAtMs
}

/** Closes the connection, and schedules the next dial. */
export function disconnect(
  link: Link,
  failure: string | undefined,
  context: StepContext,
  effects: LinkEffect[],
): void {
  effects.push({ type: 'disconnect' })
  onDisconnected(link, failure, context)
}

/**
 * Schedules the next dial, and suspends every session until then.
 *
 * @param failure why the connection ended; undefined if every session was refused
 */
export function onDisconnected(
  link: Link,
  failure: string | undefined,
  context: StepContext,
): void {
  const { backOffBaseMs, backOffMaxMs } = link.tuning
  const delayMs = backOffDelayMs(link.attempts++, backOffBaseMs, backOffMaxMs, 1, context.random())
  link.phase = 'disconnected'
  link.failedSinceOpen = true
  link.failure = failure
  link.allDirty = true
  link.recipient = undefined
  const earlyMs = link.isPeerWaiting ? Math.max(context.nowMs, link.earlyDialAtMs) : Infinity
  link.redialAtMs = Math.min(context.nowMs + delayMs, earlyMs)
  link.isLeaving = false
  link.pingSentMs = undefined
  link.unreadBytes = 0
  link.bytesSincePing = 0
  link.unresponsive = false
  link.pendingJoins = EMPTY_LIST
  link.pendingLeaves = EMPTY_LIST
  suspendAll(link, context.nowMs)
}

/** Stops all sessions from sending until a new handshake accepts them. */
export function suspendAll(link: Link, nowMs: number): void {
  for (const session of link.sessions.values()) {
    suspend(session, nowMs)
    if (session.status !== 'refused') session.status = 'new'
  }
}

/** Stops a session from sending until it is established again. */
export function suspend(session: OutboundSession, nowMs: number): void {
  rewind(session)
  session.gapRewinds = 0
  session.disconnectedSinceMs ??= session.failingSinceMs ?? nowMs
}

/** Returns an unpredictable positive integer. */
export function randomNonce(context: StepContext): number {
  return 1 + Math.floor(context.random() * NONCE_RANGE)
}

function markRequested(session: OutboundSession, nonce: number, nowMs: number): void {
  session.status = 'requested'
  session.disconnectedSinceMs ??= session.failingSinceMs ?? nowMs
  session.nonce = nonce
  // Set no retry timer: `onPong` or the next connection repeats a lost request.
  session.retryAtMs = Infinity
}

function sessionOffer({ localNode, epoch, settled }: OutboundSession): SessionOffer {
  return { pid: localNode.pid, incarnation: localNode.incarnation, epoch, settled }
}

/**
 * Handles the frames that arrive on incoming connections: HELLO, PROOF, JOIN, LEAVE, DATA and PING.
 */
import { describeSuperseded } from '../../../common/model/superseded.ts'
import type { ConnectionId } from '../../../common/ports/transport.ts'
import type {
  DataFrame,
  SessionOffer,
  HelloFrame,
  ProofFrame,
  ProvenOffer,
} from '../wire/frames.ts'
import type { SessionReport, WireFrame } from '../wire/frames.ts'
import type { Handshake, Receiver, ReceiverContext, ReceiverEffect } from './receiver-state.ts'
import type { Incarnation } from '../../../common/model/envelope.ts'
import type { Pid } from '../../../common/model/pid.ts'
import { FEATURES } from '../wire/features.ts'
import { ANY_LISTENER, FRAME_TYPE, PROTOCOL_VERSION } from '../wire/frames.ts'
import { isEqual, isProven } from '../proof.ts'
import {
  acceptBatch,
  allowCarried,
  createInboundSession,
  pruneRejections,
  repeatTaken,
  requireReport,
} from '../session/inbound-session.ts'
import {
  countBatch,
  flushAcks,
  reportOf,
  scheduleAck,
  scheduleReport,
  sendTaken,
  splitReports,
} from './acks.ts'
import { EMPTY_LIST, append } from '../../../common/base/list.ts'
import { encodeFrame } from '../wire/encode-frame.ts'
import { remember } from '../../../common/base/remember.ts'
import { onRequesterFrame, onMemberRequest, possibleEndpoint } from './member-requests.ts'
import { inviteLater, recallFormer, refuse, refuseSessions, reportRefusal } from './refuse.ts'
import { UNOPENED } from './receiver-state.ts'
import { askAgain, checkClaims, refuseOlder, reportClaim } from './claims.ts'
import { predecessorsOf } from '../session/succession.ts'
import { splitClusterText } from '../wire/channel-text.ts'

/**
 * The most connections to track. Beyond this, the oldest is forgotten, and must send HELLO again.
 */
export const HANDSHAKES_MAX = 65_536
/**
 * The largest accepted jump in a sender's epoch (its session counter). A real process adds only one
 * per session, and a forged huge epoch would lock it out forever.
 */
const EPOCH_LEAP_MAX = 2 ** 20
/** The placeholder that hides the receiver's incarnation in a WELCOME without sessions. */
const UNKNOWN_INCARNATION = '0000000000000000' as Incarnation

/**
 * Returns whether the protocol allows this frame type on the connection now. HELLO must come first,
 * and DATA requires an accepted session. Other frames can be dropped undecoded.
 */
export function isExpected(
  { requesting, handshakes, sessions }: Receiver,
  connection: ConnectionId,
  type: number | undefined,
): boolean {
  const pids = handshakes.get(connection)?.pids
  if (type === FRAME_TYPE.data) return pids?.some((pid) => sessions.has(pid)) === true
  return type === FRAME_TYPE.hello || pids !== undefined || requesting.has(connection)
}

/** Answers a frame that failed `isExpected` by asking the caller for HELLO. */
export function onUnexpectedFrame(
  { requesting, handshakes }: Receiver,
  connection: ConnectionId,
  effects: ReceiverEffect[],
): void {
  // Do not answer a sender whose sessions have ended: it has already received REFUSED, or sent
  // LEAVE.
  const hadSessions = (handshakes.get(connection)?.pids.length ?? 0) > 0
  if (!requesting.has(connection) && !hadSessions) requireHello(connection, effects)
}

export function onCallerFrame(
  receiver: Receiver,
  connection: ConnectionId,
  given: WireFrame,
  context: ReceiverContext,
  effects: ReceiverEffect[],
): void {
  if (receiver.requesting.has(connection)) {
    onRequesterFrame(receiver, connection, given, context, effects)
    return
  }
  const nowMs = context.monotonicMs?.() ?? 0
  const handshake = receiver.handshakes.get(connection)
  if (handshake !== undefined) handshake.heardMs = nowMs
  const frame =
    given.type === 'hello' || given.type === 'join'
      ? withoutUnproven(receiver, connection, given, context, effects)
      : given
  if (frame === undefined) return
  switch (frame.type) {
    case 'hello':
      onHello(receiver, connection, frame, context, effects)
      return
    case 'join':
      // Refuse JOIN before HELLO, and on connections with keys, which must use PROOF.
      if (handshake === undefined || handshake.challenge !== undefined) {
        requireHello(connection, effects)
      } else onOffers(receiver, connection, frame.nonce, frame.offers, context, effects)
      return
    case 'proof':
      onProof(receiver, connection, frame, context, effects)
      return
    case 'leave':
      for (const { pid, epoch } of frame.ended) {
        const session = receiver.sessions.get(pid)
        if (session?.connection !== connection || session.epoch !== epoch) continue
        receiver.sessions.delete(pid)
        receiver.leftBuffers.set(pid, session.ofPid)
        recallFormer(session, effects)
      }
      return
    case 'data':
      onData(receiver, connection, frame, effects)
      return
    case 'ping':
      if (receiver.refusedPeers.size > 0) checkClaims(receiver, connection, nowMs, effects)
      for (const session of frame.requestsReports ? receiver.sessions.values() : []) {
        if (session.connection !== connection) continue
        repeatTaken(session)
        scheduleReport(receiver, session)
      }
      // Send the ACK first, because on PONG the sender treats unacknowledged entries as lost.
      flushAcks(receiver, (other) => other !== connection && context.mustWait(other), effects)
      send(connection, { type: 'pong', token: frame.token }, effects)
      return
    default:
      effects.push({ type: 'bad-frame', detail: `unexpected ${frame.type} from a sender` })
  }
}

/**
 * Refuses the session offers whose pid the transport has not authenticated. Returns the frame
 * without them, or undefined if all were refused.
 */
function withoutUnproven(
  receiver: Receiver,
  connection: ConnectionId,
  frame: Extract<WireFrame, { readonly type: 'hello' | 'join' }>,
  context: ReceiverContext,
  effects: ReceiverEffect[],
): WireFrame | undefined {
  const isOwn = ({ pid }: SessionOffer): boolean => context.mayClaim?.(connection, pid) !== false
  if (frame.offers.every(isOwn)) return frame
  const pids = firstOfEachPid(frame.offers).flatMap((offer) => (isOwn(offer) ? [] : [offer.pid]))
  const detail =
    `the node connecting to node ${receiver.pid} claimed one pid, but authenticated ` +
    'as another pid'
  refuse(connection, { nonce: frame.nonce, pids, reason: 'not-proven', detail }, effects)
  for (const pid of pids) reportRefusal(receiver, pid, 'not-proven', detail, effects)
  const offers = frame.offers.filter(isOwn)
  return offers.length === 0 ? undefined : { ...frame, offers }
}

function onData(
  receiver: Receiver,
  connection: ConnectionId,
  { batches }: DataFrame,
  effects: ReceiverEffect[],
): void {
  let unknownSession = false
  for (const batch of batches) {
    const session = receiver.sessions.get(batch.pid)
    if (session === undefined || session.connection !== connection) {
      // Ignore DATA from a node that was refused on this connection: it was sent before the refusal
      // arrived.
      const refusedOn = receiver.refusedPeers.get(batch.pid)
      if (refusedOn?.includes(connection) !== true) unknownSession = true
    } else if (session.epoch === batch.epoch && session.toEpoch === batch.toEpoch) {
      const { pid, incarnation } = session
      const { acknowledges: acknowledgement } = batch
      if (acknowledgement !== undefined)
        effects.push({ type: 'acknowledged', pid, incarnation, acknowledgement })
      const accepted = acceptBatch(session, batch, receiver)
      allowCarried(session)
      // Answer a duplicate or dropped batch with a full report, because the sender may have missed
      // an ACK.
      if (accepted === undefined) scheduleReport(receiver, session)
      else scheduleAck(receiver, session)
      countBatch(receiver, batch.urgent || session.missingFrom !== undefined)
      if (accepted !== undefined) effects.push({ type: 'deliver', batch: accepted })
    }
  }
  // Answer only once per frame, to prevent traffic amplification.
  if (unknownSession) requireHello(connection, effects)
}

function onHello(
  receiver: Receiver,
  connection: ConnectionId,
  frame: HelloFrame,
  context: ReceiverContext,
  effects: ReceiverEffect[],
): void {
  const { nonce, version, to, offers, keyed } = frame
  const [cluster, channel] = splitClusterText(frame.cluster)
  const linkRefusal = { nonce, pids: [] }
  // With keys, do not report refusals for the pids in HELLO. They are not authenticated yet, so a
  // member could forge them.
  const claimed = receiver.keys === undefined ? offers : EMPTY_LIST
  if (version !== PROTOCOL_VERSION) {
    const detail = `node ${receiver.pid} has protocol version ${PROTOCOL_VERSION}, not ${version}`
    refuse(connection, { ...linkRefusal, reason: 'wrong-version', detail }, effects)
  } else if (cluster !== receiver.cluster) {
    const detail = `node ${receiver.pid} is in cluster "${receiver.cluster}", not "${cluster}"`
    refuse(connection, { ...linkRefusal, reason: 'wrong-cluster', detail }, effects)
    for (const { pid } of claimed) {
      reportRefusal(receiver, pid, 'wrong-cluster', detail, effects)
    }
  } else if (to !== receiver.pid && to !== ANY_LISTENER) {
    const detail = `node ${receiver.pid} listens at this address, not node ${to}`
    const truePid = receiver.pid
    refuse(connection, { ...linkRefusal, reason: 'wrong-pid', detail, truePid }, effects)
    for (const { pid } of claimed) {
      reportRefusal(receiver, pid, 'wrong-pid', detail, effects)
    }
  } else if (keyed !== (receiver.keys !== undefined)) {
    const found = keyed
      ? 'no keys, but the connecting node does'
      : 'keys, but the connecting node does not'
    const detail = `node ${receiver.pid} has ${found}`
    refuse(connection, { ...linkRefusal, reason: 'key-required', detail }, effects)
    for (const { pid } of claimed) reportRefusal(receiver, pid, 'key-required', detail, effects)
  } else if (channel !== receiver.channel && receiver.channel !== UNOPENED) {
    const detail = 'this connection belongs to another channel'
    refuse(connection, { ...linkRefusal, reason: 'wrong-cluster', detail }, effects)
  } else if (frame.asks) {
    onMemberRequest(receiver, connection, frame, context, effects)
  } else {
    const { challenge } = rememberConnection(receiver, connection, frame, context)
    if (receiver.keys === undefined || challenge === undefined) {
      onOffers(receiver, connection, nonce, offers, context, effects)
      return
    }
    const { pid, incarnation } = receiver
    const { publicKey } = receiver.keys.pair
    send(connection, { type: 'challenge', nonce, pid, incarnation, publicKey, challenge }, effects)
  }
}

/** Handles PROOF: refuses the offers with an invalid proof, and processes the rest like JOIN. */
function onProof(
  receiver: Receiver,
  connection: ConnectionId,
  { nonce, offers: offersOfFrame }: ProofFrame,
  context: ReceiverContext,
  effects: ReceiverEffect[],
): void {
  const offers = firstOfEachPid(offersOfFrame)
  const challenge = receiver.handshakes.get(connection)?.challenge
  const { keys, cluster, pid: to, incarnation: toIncarnation } = receiver
  if (keys === undefined || challenge === undefined) {
    requireHello(connection, effects)
    return
  }
  const recipient = { cluster, challenge, to, toIncarnation }
  const unproven = offers.filter(
    (offer) => receiver.members.has(offer.pid) && !isProven(keys, offer, recipient),
  )
  const detail = `the connecting node did not prove it holds the key that node ${to} lists for it`
  if (unproven.length > 0) {
    const pids = unproven.map(({ pid }) => pid)
    refuse(connection, { nonce, pids, reason: 'not-proven', detail }, effects)
    for (const pid of pids) reportRefusal(receiver, pid, 'not-proven', detail, effects)
  }
  const proven = unproven.length === 0 ? offers : offers.filter((one) => !unproven.includes(one))
  if (proven.length > 0 || offers.length === 0) {
    onOffers(receiver, connection, nonce, proven, context, effects)
  }
}

function rememberConnection(
  { handshakes, keys }: Receiver,
  connection: ConnectionId,
  { endpoint, features }: HelloFrame,
  context: ReceiverContext,
): Handshake {
  const handshake = handshakes.get(connection) ?? {
    endpoint: possibleEndpoint(endpoint),
    features,
    pids: EMPTY_LIST,
    heardMs: context.monotonicMs?.() ?? 0,
    challenge: keys === undefined ? undefined : context.challenge(),
  }
  remember(handshakes, connection, handshake, HANDSHAKES_MAX)
  return handshake
}

function requireHello(connection: ConnectionId, effects: ReceiverEffect[]): void {
  const detail = 'no HELLO or no session on this connection'
  refuse(connection, { nonce: 0, pids: [], reason: 'hello-required', detail }, effects)
}

function onOffers(
  receiver: Receiver,
  connection: ConnectionId,
  nonce: number,
  offers: readonly (SessionOffer | ProvenOffer)[],
  context: ReceiverContext,
  effects: ReceiverEffect[],
): void {
  if (receiver.channel === UNOPENED && offers.length > 0) {
    const detail = `node ${receiver.pid} has not opened this channel`
    const pids = firstOfEachPid(offers).map(({ pid }) => pid)
    refuse(connection, { nonce, pids, reason: 'no-channel', detail }, effects)
    return
  }
  let reports: SessionReport[] = EMPTY_LIST
  let nonMembers: Pid[] = EMPTY_LIST
  const handshake = receiver.handshakes.get(connection)
  for (const offer of firstOfEachPid(offers)) {
    const { pid } = offer
    if (!receiver.members.has(pid)) nonMembers = append(nonMembers, pid)
    else if (
      !refuseOlder(receiver, connection, nonce, offer, effects) &&
      !askAgain(receiver, connection, nonce, offer, effects) &&
      admit(receiver, connection, nonce, offer, effects)
    ) {
      if (handshake?.pids.includes(pid) === false) handshake.pids = append(handshake.pids, pid)
      const session = receiver.sessions.get(pid)
      if (session !== undefined) reports = append(reports, reportOf(receiver, session))
    }
  }
  if (nonMembers.length > 0) {
    // Defer the refusal if the caller is about to become a member. A node that we asked for the
    // member list connects back at once, possibly before its answer arrives.
    if (context.isExpected?.(handshake?.endpoint ?? ''))
      inviteLater(receiver, connection, nonMembers)
    else refuseNonMembers(receiver, connection, nonce, nonMembers, effects)
  }
  // Skip WELCOME if no offer was accepted. A HELLO without offers still gets one: its nodes are all
  // waiting to retry.
  if (reports.length === 0 && offers.length > 0) return
  const { pid, maxMessageBytes, maxMessageValues } = receiver
  // Hide our incarnation from a caller without an accepted session, which could use it to
  // impersonate this process.
  const incarnation = reports.length === 0 ? UNKNOWN_INCARNATION : receiver.incarnation
  const limits = { features: FEATURES, maxMessageBytes, maxMessageValues }
  for (const sessions of splitReports(reports)) {
    send(connection, { type: 'welcome', nonce, pid, incarnation, ...limits, sessions }, effects)
  }
  for (const report of reports) {
    const session = receiver.sessions.get(report.pid)
    if (session !== undefined) sendTaken(receiver, session, effects)
  }
}

/** Deduplicates offers by pid, so that each pid gets one answer per frame. */
function firstOfEachPid<T extends SessionOffer>(offers: readonly T[]): readonly T[] {
  if (offers.length < 2) return offers
  const seen = new Set<Pid>()
  return offers.filter(({ pid }) => !seen.has(pid) && seen.add(pid))
}

/** Refuses all non-members in one frame, so that a small request cannot trigger many answers. */
function refuseNonMembers(
  receiver: Receiver,
  connection: ConnectionId,
  nonce: number,
  pids: readonly Pid[],
  effects: ReceiverEffect[],
): void {
  const names = pids.length === 1 ? `node ${pids[0]} is` : `${pids.length} nodes are`
  const detail = `${names} not among the peers of node ${receiver.pid}`
  refuseSessions(receiver, connection, { nonce, pids, reason: 'not-a-member', detail }, effects)
  for (const pid of pids) {
    const own = `node ${pid} is not a peer of node ${receiver.pid}`
    reportRefusal(receiver, pid, 'not-a-member', own, effects)
  }
}

/**
 * Returns whether two offers used the same key, as offers from one process do. This stops someone
 * with a stolen old key and the incarnation id from resuming a session opened with the new key.
 */
function isSameKey(one: Uint8Array | undefined, other: Uint8Array | undefined): boolean {
  return one === undefined || other === undefined ? one === other : isEqual(one, other)
}

/**
 * Opens or resumes a member's session, and returns false if it is refused. The newest process and
 * epoch of a pid win.
 */
function admit(
  receiver: Receiver,
  connection: ConnectionId,
  nonce: number,
  offer: SessionOffer | ProvenOffer,
  effects: ReceiverEffect[],
): boolean {
  const { pid, incarnation, epoch } = offer
  const provenKey = 'publicKey' in offer ? offer.publicKey : undefined
  receiver.reportedRefusals.delete(pid)
  receiver.refusedPeers.delete(pid)
  const session = receiver.sessions.get(pid)
  let formerConnection: ConnectionId | undefined
  if (session?.incarnation === incarnation && isSameKey(session.provenKey, provenKey)) {
    formerConnection = session.formerConnection
    if (session.epoch === epoch) {
      session.connection = connection
      session.provenKey = provenKey
      requireReport(session)
      repeatTaken(session)
      pruneRejections(session, offer.settled)
      return true
    }
    if (session.epoch > epoch || epoch - session.epoch > EPOCH_LEAP_MAX) {
      const detail =
        session.epoch > epoch
          ? `node ${pid} has already opened a newer session, so this attempt is out of date`
          : `node ${pid} sent a session number (epoch) too far ahead of its previous one`
      refuse(connection, { nonce, pids: [pid], reason: 'superseded', detail }, effects)
      return false
    }
  } else if (session?.connection !== undefined && session.connection !== connection) {
    formerConnection = session.connection
    // Notify the displaced process. If it is the newer one and was only silent, invite it to
    // reclaim the pid.
    const refusal = session.predecessors.includes(incarnation)
      ? ({ reason: 'hello-required', detail: `an older process runs node ${pid}` } as const)
      : ({ reason: 'superseded', detail: describeSuperseded(pid) } as const)
    refuseSessions(receiver, formerConnection, { nonce: 0, pids: [pid], ...refusal }, effects)
    reportClaim(receiver, pid, [formerConnection, connection], effects)
  }
  // New session state needs a new `toEpoch`, even for the same process, because sequence numbers
  // restart.
  const toEpoch = ++receiver.lastEpoch
  const ofPid = session?.ofPid ?? receiver.leftBuffers.get(pid) ?? { bytes: 0 }
  receiver.leftBuffers.delete(pid)
  const record = createInboundSession({
    pid,
    incarnation,
    epoch,
    toEpoch,
    connection,
    formerConnection,
    provenKey,
    ofPid,
  })
  record.predecessors = predecessorsOf(incarnation, session)
  receiver.sessions.set(pid, record)
  effects.push({ type: 'accepted-sender', pid, incarnation })
  return true
}

function send(
  connection: ConnectionId,
  frame: Parameters<typeof encodeFrame>[0],
  effects: ReceiverEffect[],
): void {
  effects.push({ type: 'send', connection, frame: [encodeFrame(frame)] })
}

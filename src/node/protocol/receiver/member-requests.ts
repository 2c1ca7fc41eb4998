/**
 * Answers requests for the cluster's member list.
 *
 *     HELLO that asks ── keys ──► CHALLENGE ── PROOF ──► asked ── answer ──► MEMBERS, REFUSED
 *            └───────────────── no keys ────────────────►
 *
 * A connection may make one request, and carries no sessions, unless both ends send a `joinCluster`
 * profile. A non-member gets a short, generic REFUSED unless the application admits it. With keys,
 * it must authenticate first.
 */
import { describeSuperseded } from '../../../common/model/superseded.ts'
import type { ConnectionId } from '../../../common/ports/transport.ts'
import type { HelloFrame, SessionOffer, WireFrame, WireMember } from '../wire/frames.ts'
import type { Pid } from '../../../common/model/pid.ts'
import type { MemberRequest, Receiver, ReceiverContext, ReceiverEffect } from './receiver-state.ts'
import { EMPTY_LIST } from '../../../common/base/list.ts'
import { encodeFrame } from '../wire/encode-frame.ts'
import { isHolder } from '../proof.ts'
import { isSuperseded } from '../session/succession.ts'
import { remember } from '../../../common/base/remember.ts'
import { refuse, reportRefusal } from './refuse.ts'

/** The longest valid endpoint. A host name has at most 253 characters. */
const ENDPOINT_LENGTH_MAX = 300

/** Returns a caller's claimed endpoint, or '' if it is too long to be valid. */
export function possibleEndpoint(endpoint: string): string {
  return endpoint.length <= ENDPOINT_LENGTH_MAX ? endpoint : ''
}

/**
 * The most requesting connections to track. Beyond this, the oldest is forgotten, and its PROOF
 * gets `hello-required`.
 */
const REQUESTING_CONNECTIONS_MAX = 1_024
/** Keeps a MEMBERS frame within 140 KB, even while every key is being rotated. */
const MEMBERS_PER_FRAME = 256

/** Handles a HELLO that requests the member list, after the common HELLO checks. */
export function onMemberRequest(
  receiver: Receiver,
  connection: ConnectionId,
  { nonce, endpoint, offers, profile }: HelloFrame,
  context: ReceiverContext,
  effects: ReceiverEffect[],
): void {
  const { requesting, keys, pid, incarnation } = receiver
  const known = possibleEndpoint(endpoint)
  const requester = offers[0] && { pid: offers[0].pid, endpoint: known, publicKeys: EMPTY_LIST }
  if (profile !== undefined && receiver.handshakes.has(connection)) {
    const isProven = requester && receiver.sessions.get(requester.pid)?.connection === connection
    if (isProven) ask(receiver, { connection, nonce, profile }, requester, effects)
    return
  }
  const challenge = keys === undefined ? undefined : context.challenge()
  const askedMs = context.monotonicMs?.() ?? 0
  remember(
    requesting,
    connection,
    { endpoint: known, askedMs, challenge, profile },
    REQUESTING_CONNECTIONS_MAX,
  )
  if (keys === undefined || challenge === undefined) {
    if (refuseOlder(receiver, connection, nonce, offers[0], context, effects)) return
    ask(receiver, { connection, nonce, profile }, requester, effects)
    return
  }
  const { publicKey } = keys.pair
  const frame = { type: 'challenge', nonce, pid, incarnation, publicKey, challenge } as const
  effects.push({ type: 'send', connection, frame: [encodeFrame(frame)] })
}

/**
 * Handles the first PROOF on a connection that has requested the member list, and ignores all other
 * frames. The proof is not verified if the node would be refused anyway.
 */
export function onRequesterFrame(
  receiver: Receiver,
  connection: ConnectionId,
  frame: WireFrame,
  context: ReceiverContext,
  effects: ReceiverEffect[],
): void {
  const requester = receiver.requesting.get(connection)
  const { keys, cluster, pid: to, incarnation: toIncarnation } = receiver
  if (frame.type !== 'proof' || requester?.challenge === undefined || keys === undefined) return
  const { challenge, endpoint, profile } = requester
  const { nonce } = frame
  requester.challenge = undefined
  const [offer] = frame.offers
  const recipient = { cluster, challenge, to, toIncarnation }
  if (offer && mayAsk(receiver, offer.pid) && !isHolder(keys, offer, recipient)) {
    const { pid } = offer
    const detail = `node ${pid} did not prove that it holds its secret key`
    refuse(connection, { nonce, pids: [pid], reason: 'not-proven', detail }, effects)
    reportRefusal(receiver, pid, 'not-proven', detail, effects)
  } else if (!refuseOlder(receiver, connection, nonce, offer, context, effects)) {
    const member = offer && { pid: offer.pid, endpoint, publicKeys: [offer.publicKey] }
    ask(receiver, { connection, nonce, profile }, member, effects)
  }
}

/**
 * Refuses a request from a process that a newer one has replaced, and returns whether it did.
 * Accepting it would change the peer's address back to the old process.
 */
function refuseOlder(
  receiver: Receiver,
  connection: ConnectionId,
  nonce: number,
  offer: SessionOffer | undefined,
  context: ReceiverContext,
  effects: ReceiverEffect[],
): boolean {
  if (offer === undefined) return false
  const { pid, incarnation } = offer
  const isOlder =
    isSuperseded(receiver, pid, incarnation, context.monotonicMs?.() ?? 0) ||
    context.isReplaced?.(pid, incarnation) === true
  const detail = describeSuperseded(pid)
  if (isOlder) refuse(connection, { nonce, pids: [pid], reason: 'superseded', detail }, effects)
  return isOlder
}

function ask(
  receiver: Receiver,
  hello: Omit<MemberRequest, 'requester'>,
  requester: WireMember | undefined,
  effects: ReceiverEffect[],
): void {
  if (requester === undefined) {
    effects.push({
      type: 'bad-frame',
      detail: 'a node asked for the member list without giving its pid',
    })
    return
  }
  const request = { ...hello, requester }
  if (mayAsk(receiver, requester.pid)) effects.push({ type: 'asked', request })
  else answerMemberRequest(receiver, request, `it is not a peer of node ${receiver.pid}`, effects)
}

function mayAsk({ members, admitsOthers }: Receiver, pid: Pid): boolean {
  return admitsOthers || members.has(pid)
}

/**
 * Sends MEMBERS, or REFUSED.
 *
 * @param answer the member list, or the reason for refusing
 */
export function answerMemberRequest(
  receiver: Receiver,
  { connection, nonce, requester: { pid, endpoint } }: MemberRequest,
  answer: readonly WireMember[] | string,
  effects: ReceiverEffect[],
  profile?: string,
): void {
  if (typeof answer === 'string') {
    // Send a generic refusal, and report the real reason only locally, because it may mention
    // another peer.
    const refusal = `node ${receiver.pid} does not admit node ${pid}`
    refuse(connection, { nonce, pids: [pid], reason: 'not-a-member', detail: refusal }, effects)
    const requester = `node ${pid} at ${JSON.stringify(endpoint)}`
    const detail = `${requester} was denied the member list: ${answer}`
    reportRefusal(receiver, pid, 'not-a-member', detail, effects)
    return
  }
  if (profile !== undefined) receiver.requesting.delete(connection)
  for (let from = 0; from === 0 || from < answer.length; from += MEMBERS_PER_FRAME) {
    const members = answer.slice(from, from + MEMBERS_PER_FRAME)
    const more = from + MEMBERS_PER_FRAME < answer.length
    const frame = encodeFrame({ type: 'members', nonce, more, members, profile })
    effects.push({ type: 'send', connection, frame: [frame] })
  }
}

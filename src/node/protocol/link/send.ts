/** Fills DATA frames round-robin from the ready sessions of a link. */
import type { Link, LinkEffect } from './link-state.ts'
import type { StepContext } from '../../../common/model/step.ts'
import {
  type OutboundSession,
  expire,
  nextSequence,
  noteProgress,
  sendNext,
} from '../session/outbound-session.ts'
import { type OutgoingBatch, inlineBytes, encodeDataFrame } from '../wire/data-frame.ts'
import { EMPTY_LIST, append } from '../../../common/base/list.ts'
import { NOTHING_DELIVERED } from '../session/entries.ts'
import { type EncodedEntry, countParts, sizeOf, withoutBinaries } from '../wire/entry.ts'
import { FEATURE } from '../wire/features.ts'
import type { Acknowledgement } from '../wire/frames.ts'
import { carryAcknowledgement } from '../session/inbound-session.ts'
import { isGroupChannel } from '../../../common/model/channel.ts'

/**
 * The most in-flight bytes at which a piggybacked acknowledgement still replaces the ACK frame.
 * More data would delay it too long: 64 KiB take 5 ms at 100 Mbit/s.
 */
const CARRIED_BEHIND_BYTES_MAX = 64 * 1024

/**
 * The frame size limit for retransmissions after a reconnect, until the session makes progress. A
 * larger entry is sent alone. Frames arrive whole or not at all, so a full frame may never cross a
 * slow path that keeps breaking.
 */
const RESENT_FRAME_BYTES_MAX = 4 * 1024

/** The bytes that still fit into a frame. */
interface FrameBudget {
  firstPartBytes: number
  frameBytes: number
}

/** Queues a session for sending if it is established and has unsent entries. */
export function markReady(link: Link, session: OutboundSession): void {
  if (session.status !== 'established' || session.buffer.length === session.written) return
  link.readyQueue.set(session, session)
}

/** Returns the number of DATA frames in flight, after removing the frames that have arrived. */
export function countFramesOnWire({ framesOnWire }: Link): number {
  for (;;) {
    const frame = framesOnWire.at(0)
    if (frame === undefined) return 0
    const { session, generation, end } = frame
    if (session.generation === generation && session.received < end) return framesOnWire.length
    framesOnWire.shift()
  }
}

/**
 * Sends the entries of the ready sessions, up to the limits of window, credit and
 * `framesOnWireMax`.
 *
 * There is no other batching: while sending is blocked, the queues grow, so the next frames are
 * larger.
 */
export function flush(link: Link, context: StepContext, effects: LinkEffect[]): void {
  // After skipped PINGs, wait for a PONG. The peer may have crashed unnoticed, and an entry sent
  // now would have an unknown outcome.
  if (link.phase !== 'open' || link.skippedProbes > 0 || link.isLeaving) return
  // Call `countFramesOnWire` first, so that it removes arrived frames even if no session is ready.
  const { framesOnWireMax, unreadBytesMax } = link.tuning
  while (countFramesOnWire(link) < framesOnWireMax && link.readyQueue.size > 0) {
    if (link.unreadBytes >= unreadBytesMax) return
    const batches = nextBatches(link, context, effects)
    if (batches.length === 0) return
    link.waitingSinceMs ??= context.nowMs
    effects.push({ type: 'send', frame: encodeDataFrame(batches) })
  }
}

/** Returns the batches of the next frame; none if no ready session may send. */
function nextBatches(link: Link, context: StepContext, effects: LinkEffect[]): OutgoingBatch[] {
  const { firstPartBytesMax, frameBytesMax, frameBatchesMax } = link.tuning
  const budget: FrameBudget = { firstPartBytes: firstPartBytesMax, frameBytes: frameBytesMax }
  let batches: OutgoingBatch[] = EMPTY_LIST
  let lastSession: OutboundSession | undefined
  while (budget.firstPartBytes > 0 && budget.frameBytes > 0 && batches.length < frameBatchesMax) {
    const session = link.readyQueue.first
    if (session === undefined) break
    link.readyQueue.delete(session)
    const batch =
      session.status === 'established'
        ? nextBatch(link, session, budget, context, effects)
        : undefined
    if (batch === undefined) continue
    batches = append(batches, batch)
    lastSession = session
    markReady(link, session)
  }
  const bytes = frameBytesMax - budget.frameBytes
  link.unreadBytes += bytes
  link.bytesSincePing += bytes
  if (lastSession !== undefined) {
    link.framesOnWire.push({
      session: lastSession,
      generation: lastSession.generation,
      end: nextSequence(lastSession) - 1,
    })
  }
  return batches
}

function nextBatch(
  link: Link,
  session: OutboundSession,
  budget: FrameBudget,
  context: StepContext,
  effects: LinkEffect[],
): OutgoingBatch | undefined {
  const dead = expire(session, context.nowMs)
  if (dead.length > 0) {
    effects.push({ type: 'settled', session, settlement: { ...NOTHING_DELIVERED, dead } })
  }
  if (session.buffer.unacked === 0) noteProgress(session, context.nowMs)
  const { batchEntriesMax } = link.tuning
  const { epoch, settled, receiver } = session
  const first = nextSequence(session)
  const entries: EncodedEntry[] = []
  const sendsBinaries = (session.accepts.features & FEATURE.separateBinaries) !== 0
  let inlineSize = 0
  let separateParts = 0
  let urgent = false
  // On the Raft and store channels, a waiting sender does not make a batch urgent: it waits for the
  // response, which piggybacks the acknowledgement.
  const isOfGroup = isGroupChannel(link.channel)
  while (budget.firstPartBytes > 0 && budget.frameBytes > 0 && entries.length < batchEntriesMax) {
    // End the batch before entries that were already delivered out of order, because its sequence
    // numbers must be consecutive.
    if (session.takenEarly !== undefined && nextSequence(session) !== first + entries.length) break
    const next = sendNext(session)
    if (next === undefined) break
    const entry = sendsBinaries ? next : withoutBinaries(next)
    entries.push(entry)
    const entryBytes = inlineBytes(entry)
    inlineSize += entryBytes
    budget.firstPartBytes -= entryBytes
    budget.frameBytes -= sizeOf(entry)
    separateParts += countParts(entry)
    if (next.waiter !== undefined && !isOfGroup) urgent = true
    if (endsResentFrame(session, link.tuning.frameBytesMax - budget.frameBytes))
      budget.firstPartBytes = 0
  }
  if (entries.length === 0) return undefined
  // Request an immediate ACK if entries are still queued, since it may free window space for them.
  if (session.buffer.queued > 0) urgent = true
  if (session.wantsRoundTrip) urgent = true
  session.wantsRoundTrip = false
  if (urgent && session.rttSequence === 0) {
    session.rttSequence = first + entries.length - 1
    session.rttStartMs = context.nowMs
  }
  const toEpoch = receiver?.toEpoch ?? 0
  const { pid } = session.localNode
  const acknowledges = acknowledgementFor(session, isOfGroup)
  return {
    pid,
    epoch,
    toEpoch,
    settled,
    first,
    entries,
    inlineSize,
    separateParts,
    urgent,
    acknowledges,
  }
}

function endsResentFrame(session: OutboundSession, frameBytes: number): boolean {
  if (session.failingSinceMs === undefined) return false
  const next = session.buffer.at(session.written)
  return frameBytes + (next === undefined ? 0 : sizeOf(next)) > RESENT_FRAME_BYTES_MAX
}

/**
 * Returns the acknowledgement to piggyback for the reverse direction. Unless `always` is set, it is
 * added only if an ACK is due or waiting for DATA. Adding it to every batch would slow down
 * request-reply traffic, because the peer processes it before replying.
 */
function acknowledgementFor(
  outbound: OutboundSession,
  always: boolean,
): Acknowledgement | undefined {
  const { localNode, to, accepts, writtenBytes } = outbound
  if ((accepts.features & FEATURE.acknowledgements) === 0) return undefined
  const { inbound } = localNode
  const isDue = always || inbound?.ackNow === true || inbound?.hasUnhurriedAcks === true
  const session = isDue ? inbound?.sessions.get(to) : undefined
  if (session === undefined) return undefined
  return carryAcknowledgement(session, writtenBytes <= CARRIED_BEHIND_BYTES_MAX)
}

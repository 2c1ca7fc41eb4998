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
 * Behind more bytes than this an acknowledgement would come later than an ACK frame: they take 5 ms
 * at 100 Mbit/s.
 */
const CARRIED_BEHIND_BYTES_MAX = 64 * 1024

/**
 * A frame arrives whole or not at all, so on a slow path that keeps breaking, a full frame may never
 * arrive although each of its entries would. Until a reconnected session makes progress, it resends
 * in frames of this size, or of one entry.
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

/** Returns the number of DATA frames on the wire, after removing those that have arrived. */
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
 * Sends the entries of the ready sessions, until window, credit or `framesOnWireMax` stops it.
 *
 * This is all the batching: while it is stopped, the queues grow, and so do the next frames.
 */
export function flush(link: Link, context: StepContext, effects: LinkEffect[]): void {
  // The peer may have crashed unnoticed: an entry that is sent now would have an unknown outcome.
  if (link.phase !== 'open' || link.skippedProbes > 0 || link.isLeaving) return
  // In this order, so that frames that have arrived are removed even if no session is ready.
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
  // Raft and the store wait for answers, not for receipts: their answers acknowledge.
  const isOfGroup = isGroupChannel(link.channel)
  while (budget.firstPartBytes > 0 && budget.frameBytes > 0 && entries.length < batchEntriesMax) {
    // A batch has consecutive entries: it ends in front of those that were taken early.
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
  // Entries are left over: an acknowledgement may free window or credit for them.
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
 * Returns the acknowledgement of the session of the other direction, where one is due or waits for a
 * batch. With one in every batch a ping-pong would take longer: the peer settles entries before it replies.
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

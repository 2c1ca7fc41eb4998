/** Test harness for one session. Records deliveries and the end of every entry. */
import { BurstMemory } from '../../../src/common/ports/facilities/burst-memory.ts'
import { EndedEpochs } from '../../../src/node/protocol/session/ended-epochs.ts'
import { type Entry, type Settlement } from '../../../src/node/protocol/session/entries.ts'
import {
  type OutboundSession,
  type OutboundLimits,
  type LocalNode,
  enqueue,
  createOutboundSession,
} from '../../../src/node/protocol/session/outbound-session.ts'
import type { Incarnation } from '../../../src/common/model/envelope.ts'
import { type InboundBatch, wasTaken } from '../../../src/node/protocol/session/inbound-session.ts'
import type { SequenceRange } from '../../../src/node/protocol/wire/frames.ts'
import { LINK_TUNING, type LinkTuning } from '../../../src/node/protocol/link/tuning.ts'
import { EntryCursor, readEntryHeader } from '../../../src/node/protocol/wire/entry.ts'
import type { LinkEffect, LinkEvent } from '../../../src/node/protocol/link/link-state.ts'
import type { ReceiverEffect } from '../../../src/node/protocol/receiver/receiver-state.ts'
import { SessionNetwork, type TestLink } from './session-network.ts'
import { entryWith } from './entries.ts'

export const LIMITS: OutboundLimits = {
  bufSize: 10_000,
  reserve: 10_000,
  bufBytes: 1e9,
  overflow: 'drop-newest',
  windowBytes: 4_000,
  resendOnRestart: false,
  peerTimeoutMs: 60_000,
}

/** Creates node 1, the sender. */
export function localNodeOf(limits: Partial<OutboundLimits> = {}): LocalNode {
  const incarnation = '00000000000000aa' as Incarnation
  return { pid: 1, incarnation, limits: { ...LIMITS, ...limits }, endedEpochs: new EndedEpochs(), bursts: new BurstMemory() }
}

/** The message that a request waits for a reply to. */
const EXPECTED_RE = 7

export class SessionHarness extends SessionNetwork {
  readonly #testLink = this.testLinks[0]!
  readonly link = this.#testLink.link
  readonly session: OutboundSession
  /** Every delivered message, with the incarnation of the receiver. */
  readonly deliveries: { incarnation: number; msgId: number }[] = []
  readonly settled: {
    delivered: number
    dead: { msgId: number; reason: string; outcome: string; detail?: string }[]
  } = {
    delivered: 0,
    dead: [],
  }
  readonly linkEffects: LinkEffect[] = []
  readonly receiverEffects: ReceiverEffect[] = []
  sent = 0
  /** The receiver answers and grants credit, but settles nothing. */
  neverSettles = false
  #paused: (() => void)[] | undefined

  constructor(
    seed: number,
    limits: Partial<OutboundLimits> = {},
    tuning: Partial<LinkTuning> = {},
  ) {
    super(seed, {
      pid: 2,
      windowBytes: 4_000,
      linkNames: ['c'],
      tuning: { ...LINK_TUNING, ...tuning },
    })
    this.session = createOutboundSession(localNodeOf(limits), 2, 0)
    this.setMembers([1])
  }

  set reachable(value: boolean) {
    this.#testLink.reachable = value
  }

  /** Restarts the receiver as a new incarnation without sessions. */
  restart(): void {
    this.cut()
    this.incarnation++
    this.#paused = undefined
    this.receiver = this.createReceiver()
    this.setMembers([1])
  }

  setMembers(pids: number[]): void {
    // The batches of a removed member are never delivered.
    if (this.#paused !== undefined && !pids.includes(1)) this.#paused = []
    this.atReceiver({ type: 'members', pids: new Set(pids) })
  }

  start(): void {
    this.atLink({ type: 'add', session: this.session })
    this.#flushLink()
  }

  /** Enqueues a reply; a paused inbox takes it early if a request waits for it. */
  reply(bytes = 10, isExpected = true): void {
    const re = isExpected ? EXPECTED_RE : EXPECTED_RE + 1
    const encoded = entryWith(new Uint8Array(bytes), ++this.sent, re)
    this.#enqueue({ ...encoded, expiresAtMs: Infinity, waiter: undefined })
  }

  /** The inbox drops what is pending, as if it had been lost. */
  discard(): void {
    if (this.#paused === undefined) return
    this.#paused = []
    const session = this.receiver.sessions.get(1)
    if (session !== undefined) this.atReceiver({ type: 'discarded', session })
  }

  /** Enqueues the next message; msgIds count from 1. */
  send(bytes = 10, ttlMs = 1e9, toIncarnation?: Incarnation): void {
    const plain = entryOf(++this.sent, bytes, this.nowMs + ttlMs)
    const entry = toIncarnation === undefined ? plain : { ...plain, toIncarnation }
    this.#enqueue(entry)
  }

  #enqueue(entry: Entry): void {
    for (const dead of enqueue(this.session, entry))
      this.#recordSettlement({ delivered: 0, receipts: [], large: [], dead: [dead] })
    this.#flushLink()
  }

  /** Breaks the connection: frames in flight are lost. */
  cut(): void {
    if (this.#testLink.connection === 0 || this.link.phase === 'disconnected') return
    this.#testLink.connection++
    this.atLink({ type: 'closed', reason: 'cut' })
  }

  pause(): void {
    this.#paused ??= []
    this.atReceiver({ type: 'pause', paused: true })
  }

  resume(): void {
    const pending = this.#paused ?? []
    this.#paused = undefined
    for (const work of pending) work()
    this.atReceiver({ type: 'pause', paused: false })
  }

  atLink(event: LinkEvent): void {
    this.stepLink(this.#testLink, event)
  }

  #flushLink(): void {
    this.atLink({ type: 'flush', sessions: [this.session] })
  }

  protected afterLinkStep(
    _link: TestLink,
    _event: LinkEvent,
    effects: readonly LinkEffect[],
  ): void {
    this.linkEffects.push(...effects)
    for (const effect of effects)
      if (effect.type === 'settled') this.#recordSettlement(effect.settlement)
  }

  protected afterReceiverStep(effects: readonly ReceiverEffect[]): void {
    this.receiverEffects.push(...effects)
  }

  protected deliver(batch: InboundBatch): void {
    if (this.neverSettles) return
    const { incarnation } = this
    const { session, bytes } = batch
    const left = this.#takeReplies(batch)
    const deliver = (): void => {
      if (incarnation !== this.incarnation || left === undefined) return
      for (const msgId of left) this.deliveries.push({ incarnation, msgId })
      this.atReceiver({ type: 'settled', session, count: left.length, bytes, rejections: [] })
    }
    if (this.#paused === undefined) deliver()
    else this.#paused.push(deliver)
  }

  /** @returns the messages that are left; undefined if the batch is finished */
  #takeReplies(batch: InboundBatch): number[] | undefined {
    const { session, first, count, skip, entries } = batch
    const cursor = new EntryCursor(entries)
    const left: number[] = []
    const ranges: SequenceRange[] = []
    for (let toSkip = skip; toSkip > 0; toSkip--) cursor.next()
    for (let sequence = first; sequence < first + count; sequence++) {
      cursor.next()
      const { msgId, re } = cursor
      if (wasTaken(session, sequence)) continue
      if (re !== EXPECTED_RE || this.#paused === undefined) left.push(msgId)
      else {
        this.deliveries.push({ incarnation: this.incarnation, msgId })
        ranges.push({ first: sequence, last: sequence })
      }
    }
    if (ranges.length === 0) return left
    const isFinished = left.length === 0
    const bytes = isFinished ? batch.bytes : 0
    this.atReceiver({ type: 'taken-early', session, ranges, bytes, isFinished })
    return isFinished ? undefined : left
  }

  #recordSettlement({ delivered, dead }: Settlement): void {
    this.settled.delivered += delivered
    for (const { entry, reason, outcome, detail } of dead) {
      const { msgId } = readEntryHeader(entry)
      const deadEntry = { msgId, reason, outcome }
      this.settled.dead.push(detail === undefined ? deadEntry : { ...deadEntry, detail })
    }
  }
}

/** Creates an entry with a body of `bytes` zeros. */
export function entryOf(msgId: number, bytes: number, expiresAtMs: number): Entry {
  return { ...entryWith(new Uint8Array(bytes), msgId), expiresAtMs, waiter: undefined }
}

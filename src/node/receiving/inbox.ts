/**
 * The inbox of a node: decodes the entries of received batches, and emits their envelopes.
 *
 * Observables have no backpressure, yet an inbox must lose nothing before its first subscriber or
 * during a pause, and must not grow without bound. So the inbox pulls: batches stay encoded and
 * unacknowledged until it takes them, and each sender's flow control window limits them. This has
 * three consequences:
 *
 * - Replies must overtake pending entries, or a subscriber that pauses during a request would
 *   deadlock.
 * - Taking must stop after a time slice, or one sender's flood would starve the others.
 * - A subscriber may pause, unsubscribe or remove a peer in the middle of a batch, so each loop
 *   rechecks its conditions after every envelope.
 *
 *     batches of peers ──┐         ┌──► the request that a reply belongs to
 *                        ├─ take ──┼──► the buffer, until the first subscriber ──┐
 *     local envelopes ───┘         └──► subscribers ◄────────────────────────────┘
 */
import type { InboundBatch, InboundSession } from '../protocol/session/inbound-session.ts'
import { Observable, type Subject, type Subscriber } from 'rxjs'
import type { BatchConsumer, InboxReport, ReceiverDriver } from './receiver-driver.ts'
import type { Codec, NotDecodableError } from '../../common/ports/codec.ts'
import type { Environment } from '../../common/ports/environment.ts'
import { EMPTY_LIST, append } from '../../common/base/list.ts'
import type { EntryCursor } from '../protocol/wire/entry.ts'
import { EarlyEnvelopes, type EarlyLimits } from './early-envelopes.ts'
import type { Envelope, EnvelopeHeaders, MsgId, ReplyError } from '../../common/model/envelope.ts'
import { FairQueue, type LastServed } from './fair-queue.ts'
import { isReplyError, optionalFields, toReplyError } from '../../common/model/envelope.ts'
import { MalformedFrame } from '../../common/codec/bytes/frame-bytes.ts'
import type { NodeCounters } from '../counters.ts'
import type { NodeEvent } from '../../common/model/node-event.ts'
import { OrderedSubject } from '../subjects/ordered-subject.ts'
import { LARGE_BYTES } from './time-slice.ts'
import { PendingBatch } from './pending-batch.ts'
import type { Pid } from '../../common/model/pid.ts'
import type { InboxGate, LocalEnvelope } from '../../common/ports/loopback.ts'
import { RingQueue } from '../../common/base/ring-queue.ts'
import type { Probe } from '../../common/ports/probe.ts'
import type { ReplyConsumer } from '../../common/ports/mailbox.ts'
import { type SenderRate, type SenderRateLimits, SenderRates } from './sender-rates.ts'
import { ReplyConsumers } from './reply-consumers.ts'
import { ignoresRejections, wasTaken } from '../protocol/session/inbound-session.ts'
import { takeReplies } from './overtaking-replies.ts'
import { inSubscriberContext } from '../../common/runtime/subscriber-context.ts'

export interface InboxLimits extends SenderRateLimits, EarlyLimits {
  readonly maxMessageBytes: number
}

type InboxEnvironment = Pick<Environment, 'microtask' | 'monotonicMs' | 'scheduler' | 'task'>

/** The parts of the node that an inbox uses. */
export interface InboxParts {
  readonly environment: InboxEnvironment
  readonly receiver: Pick<ReceiverDriver, 'takePending' | 'setPaused'>
  readonly codec: Codec
  readonly limits: InboxLimits
  readonly counters: NodeCounters
  readonly events: Pick<Subject<NodeEvent>, 'next'>
  readonly replyConsumers: ReplyConsumers
  readonly probe: Probe | undefined
  /** The senders' rate limits, if other inboxes share them. By default they come from `limits`. */
  readonly rates?: SenderRates | undefined
  readonly lastServed?: LastServed
  /** Intercepts the library's own envelopes. Returns true if it has consumed the envelope. */
  readonly divert?: ((envelope: Envelope) => boolean) | undefined
  /** Called once, if the buffer fills up before anything has subscribed. */
  readonly onFull?: () => void
}

/**
 * Buffers envelopes until the first subscription, up to `bufSize` envelopes or `windowBytes` bytes.
 * After that, the inbox is a hot observable.
 *
 * The buffer is emitted in the microtask after the first subscription, so that all subscribers from
 * the same turn receive it. If they all unsubscribe before it is empty, the rest waits for the next
 * subscriber.
 *
 * Batches are processed as soon as their frame is read, for one time slice per task (see
 * `time-slice.ts`), unless the inbox is paused or the buffer is full. The invariants documented on
 * the fields hold between tasks, until `complete`.
 */
export class Inbox implements BatchConsumer {
  readonly envelopes: Observable<Envelope>
  received = 0
  unobserved = 0
  readonly #subject = new OrderedSubject<Envelope>()
  readonly #environment: InboxEnvironment
  readonly #receiver: InboxParts['receiver']
  readonly #codec: Codec
  readonly #limits: InboxLimits
  readonly #counters: NodeCounters
  readonly #events: Pick<Subject<NodeEvent>, 'next'>
  probe: Probe | undefined
  /** In a simulation, the fault injection hook that delays or drops envelopes. */
  gate: InboxGate | undefined
  /**
   * The batches that wait to be processed. Invariant: while any work is left, the inbox is paused
   * or a turn is scheduled.
   */
  readonly #pending: FairQueue
  /**
   * The envelopes that bypass sessions, such as those that a node sends to itself. They are
   * processed alternately with the batches from peers.
   */
  #local: RingQueue<LocalEnvelope> | undefined
  #takesLocal = false
  readonly #divert: InboxParts['divert']
  readonly #rates: SenderRates
  /**
   * The batches that still point into the transport's buffers. Invariant: the list is empty at the
   * end of each task.
   */
  #borrowed: PendingBatch[] = EMPTY_LIST
  /** The batch that is being processed. */
  #taking: PendingBatch | undefined
  readonly #replyConsumers: ReplyConsumers
  /** The envelopes received before the first subscriber. Invariant: at most `bufSize`. */
  readonly #buffered: EarlyEnvelopes
  /**
   * Whether envelopes go into `#buffered`. Invariant: with a subscriber, this is true only while
   * `#emitScheduled` is true.
   */
  #isBuffering = true
  #isComplete = false
  #emitScheduled = false
  #pauses = 0
  /**
   * Whether the last subscriber has unsubscribed during a pause. The inbox then stays paused
   * briefly, so that its backlog is not lost before a `retry` resubscribes.
   */
  #isHeld = false
  #isClosing = false
  /** The pause state that was last passed to the receiver. Invariant: equals `#isPaused()`. */
  #reportedPause = false
  #unobservedReported = false
  #onFull: (() => void) | undefined

  constructor({
    environment,
    receiver,
    codec,
    limits,
    counters,
    events,
    replyConsumers,
    probe,
    rates,
    lastServed,
    divert,
    onFull,
  }: InboxParts) {
    this.#environment = environment
    this.#receiver = receiver
    this.#codec = codec
    this.#limits = limits
    this.#counters = counters
    this.#events = events
    this.#replyConsumers = replyConsumers
    this.probe = probe
    this.#rates = new SenderRates(limits, rates)
    this.#divert = divert
    this.#onFull = onFull
    this.#buffered = new EarlyEnvelopes(limits)
    this.#pending = new FairQueue(environment, () => receiver.takePending(), lastServed)
    this.envelopes = inSubscriberContext(
      new Observable((subscriber) => this.#subscribe(subscriber)),
    )
  }

  get pauses(): number {
    return this.#pauses
  }

  enqueue(batch: InboundBatch): void {
    const pending = new PendingBatch(batch)
    this.#pending.push(pending)
    this.#borrowed = append(this.#borrowed, pending)
  }

  startTaking(): void {
    this.#pending.start()
  }

  take(): InboxReport | undefined {
    const { slice } = this.#pending
    while (!this.#isPaused() && !slice.isOver) {
      if (!this.#isBuffering && this.#buffered.length > 0) {
        if (this.#subject.observed) this.#emit(this.#buffered.shift() as Envelope)
        else this.#isBuffering = true
        if (--slice.untilRead <= 0) slice.readClock()
        continue
      }
      const hasLocal = this.#local !== undefined && this.#local.length > 0
      if (hasLocal && (this.#takesLocal = !this.#takesLocal)) {
        const local = this.#local?.shift() as LocalEnvelope
        if (local.take()) this.#route(local.envelope, local.bytes)
        if (--slice.untilRead <= 0) slice.readClock()
        continue
      }
      const pending = this.#pending.next()
      if (pending === undefined && hasLocal) continue
      if (pending === undefined) break
      if (pending.remaining > 0 && ignoresRejections(pending.session)) {
        return this.#discard(pending.session)
      }
      const rate = this.#rates.of(pending.session.pid)
      this.#takeFrom(pending, rate)
      this.#pending.taken(pending, rate?.readyMs ?? -Infinity)
      const report = this.#reportOf(pending)
      if (report !== undefined) return report
    }
    this.#reportPause()
    const report = this.#takeReplies()
    if (report === undefined) this.#pending.finish(this.#isPaused())
    return report
  }

  copyBorrowed(): void {
    for (const pending of this.#borrowed) pending.copyBorrowed()
    this.#borrowed = EMPTY_LIST
  }

  discardNonMembers(members: Pick<ReadonlySet<Pid>, 'has'>): InboxReport | undefined {
    this.#discardIf(({ pid }) => !members.has(pid))
    // Report the entries already taken from the current batch, since a subscriber may remove its
    // sender in the middle of it.
    const taking = this.#taking
    if (taking === undefined || members.has(taking.session.pid)) return undefined
    return this.#reportOf(taking)
  }

  /** Emits an envelope from another channel, or drops it if the inbox is buffering or paused. */
  offer(envelope: Envelope): void {
    if (!this.#isBuffering && !this.#isPaused()) this.#emit(envelope)
  }

  /**
   * Queues envelopes that bypass sessions, such as those that a node sends to itself. They are
   * emitted as soon as the inbox is not paused.
   */
  add(envelopes: readonly LocalEnvelope[]): void {
    for (const local of envelopes) (this.#local ??= new RingQueue()).push(local)
    this.#receiver.takePending()
  }

  /**
   * Pauses the inbox.
   *
   * @returns a function that ends this pause; calling it again does nothing
   */
  pause(): () => void {
    this.#pauses++
    this.#reportPause()
    let paused = true
    return () => {
      if (!paused) return
      paused = false
      this.#pauses--
      this.#receiver.takePending()
      this.#reportPause()
    }
  }

  /**
   * Registers `consumer` for the replies that it expects from a peer.
   *
   * @returns a function that removes the consumer; calling it again does nothing
   */
  consumeReplies(pid: Pid, consumer: ReplyConsumer): () => void {
    this.#replyConsumers.add(pid, consumer)
    let consumes = true
    return () => {
      if (!consumes) return
      consumes = false
      this.#replyConsumers.remove(pid, consumer)
    }
  }

  /**
   * Marks the node as closing. From now on, if the last subscriber unsubscribes during a pause, the
   * backlog stays unacknowledged, so that its senders keep it for the node's next process.
   */
  beginClose(): void {
    this.#isClosing = true
  }

  /** Drops and counts all further replies to a request. */
  ignoreReplies(re: MsgId): void {
    this.#replyConsumers.ended.add(re)
  }

  get lateReplies(): number {
    return this.#replyConsumers.ended.lateReplies
  }

  complete(): void {
    this.#isComplete = true
    this.#pending.clear()
    for (const local of this.#local?.drain() ?? []) local.abandon?.()
    if (this.#buffered.length > 0) this.#countUnobserved(this.#buffered.clear())
    this.#replyConsumers.close()
    this.#subject.complete()
  }

  /** For tests: yields a description of each broken invariant. */
  *violations(): Iterable<string> {
    if (this.#isComplete) return
    const isPaused = this.#isPaused()
    const hasEarly = !this.#isBuffering && this.#buffered.length > 0
    const hasWork = hasEarly || !this.#pending.isEmpty || (this.#local?.length ?? 0) > 0
    const isHeldBack = this.#isBuffering && this.#subject.observed
    if (hasWork && !isPaused && !this.#pending.hasTurnAhead) yield 'nothing will take an envelope'
    if (this.#borrowed.length > 0) yield 'it keeps bytes of the transport'
    if (this.#buffered.length > this.#limits.bufSize) yield 'it buffers more than bufSize'
    if (isHeldBack && !this.#emitScheduled) yield 'it buffers although it has a subscriber'
    if (isPaused !== this.#reportedPause) yield 'the receiver has missed a change of the pause'
  }

  #subscribe(subscriber: Subscriber<Envelope>): () => void {
    this.#unobservedReported = false
    const subscription = this.#subject.subscribe(subscriber)
    if (this.#isBuffering) this.#scheduleEmit()
    if (this.#isHeld) this.#scheduleRelease()
    return () => {
      subscription.unsubscribe()
      if (this.#pauses === 0 || this.#subject.observed || this.#isBuffering) return
      this.#isHeld = true
      this.#scheduleRelease()
    }
  }

  /** Clears `#isHeld` after a microtask, which gives a `retry` time to resubscribe. */
  #scheduleRelease(): void {
    this.#environment.microtask(() => {
      if (!this.#isHeld || this.#isComplete) return
      if (this.#isClosing && !this.#subject.observed) return
      this.#isHeld = false
      this.#receiver.takePending()
      this.#reportPause()
    })
  }

  #scheduleEmit(): void {
    if (this.#emitScheduled) return
    this.#emitScheduled = true
    this.#environment.microtask(() => {
      this.#emitScheduled = false
      if (!this.#subject.observed) return
      this.#isBuffering = false
      this.#receiver.takePending()
    })
  }

  #isPaused(): boolean {
    return this.#pauses > 0 || this.#isHeld || (this.#isBuffering && this.#buffered.isFull)
  }

  #reportPause(): void {
    const paused = this.#isPaused()
    if (paused === this.#reportedPause) return
    this.#reportedPause = paused
    this.#receiver.setPaused(paused)
    if (!this.#buffered.isFull || this.#subject.observed) return
    this.#onFull?.()
    this.#onFull = undefined
  }

  /**
   * Delivers awaited replies from the pending batches, ahead of the entries before them.
   *
   * @returns a report of the delivered entries, if any
   */
  #takeReplies(): InboxReport | undefined {
    if (this.#pending.isEmpty || this.#replyConsumers.isEmpty) return undefined
    for (const queue of this.#pending.queues()) {
      const report = takeReplies(queue, (session, cursor) => this.#takeReply(session, cursor))
      if (report === undefined) continue
      this.#counters.of(report.session.pid).received += report.ranges.length
      return report
    }
    return undefined
  }

  /**
   * Delivers the entry at `cursor` if it is a decodable reply to a request.
   * @returns whether the entry was consumed
   */
  #takeReply(session: InboundSession, cursor: EntryCursor): boolean {
    const { re } = cursor
    if (re === undefined || cursor.messageBytes > this.#limits.maxMessageBytes) return false
    const consumers = this.#replyConsumers.find(session.pid, re)
    if (consumers.length === 0) return false
    const { ended } = this.#replyConsumers
    // Drop late replies without decoding them, because decoding a frame full of them could take
    // seconds.
    if (consumers[0] === ended && this.probe === undefined && ended.dropUnread()) {
      this.received++
      return true
    }
    cursor.readHeaders()
    const envelope = this.#decode(session, cursor)
    if (envelope === undefined) return false
    if (this.gate?.(envelope) === false) return true
    for (const consumer of consumers) consumer.reply(envelope)
    return true
  }

  /** Builds the envelope of a decoded entry, counts it, and passes it to the monitoring probe. */
  #envelopeOf({ pid, incarnation }: InboundSession, cursor: EntryCursor, msg: unknown): Envelope {
    const { msgId, re, headers, isError } = cursor
    this.received++
    const envelope =
      headers === undefined && !isError
        ? re === undefined
          ? { pid, incarnation, msgId, msg }
          : { pid, incarnation, msgId, re, msg }
        : withExtras({ pid, incarnation, msgId, re }, headers, isError, msg)
    if (this.probe !== undefined) notifyProbe(this.probe, envelope, cursor)
    return envelope
  }

  #discard(session: InboundSession): InboxReport {
    this.#discardIf((other) => other === session)
    return { type: 'discarded', session }
  }

  #discardIf(isDiscarded: (session: InboundSession) => boolean): void {
    for (const queue of this.#pending.queues()) {
      for (let index = 0; index < queue.length; index++) {
        const pending = queue.at(index) as PendingBatch
        if (isDiscarded(pending.session)) pending.discard()
      }
    }
  }

  /**
   * Delivers a batch's entries until the batch ends, the inbox is paused, the sender is removed, or
   * the time slice or rate limit is used up.
   */
  #takeFrom(pending: PendingBatch, rate: SenderRate | undefined): void {
    const { slice } = this.#pending
    this.#taking = pending
    try {
      for (; pending.remaining > 0 && pending.skip > 0; pending.skip--) pending.cursor.skip()
      for (;;) {
        pending.passTakenEarly()
        if (pending.remaining === 0 || slice.isOver || this.#isPaused()) break
        if (rate !== undefined && rate.readyMs > slice.nowMs) break
        const { cursor } = pending
        cursor.next()
        const sequence = pending.nextSequence++
        pending.remaining--
        if (pending.mayRepeatTaken && wasTaken(pending.session, sequence)) continue
        pending.unreported++
        this.#takeEntry(pending, sequence)
        const bytes = cursor.envelopeBytes
        rate?.spend(bytes, slice.nowMs)
        if (--slice.untilRead <= 0 || bytes >= LARGE_BYTES) slice.readClock()
      }
    } catch (error) {
      if (!(error instanceof MalformedFrame)) throw error
      for (; pending.remaining > 0; pending.remaining--) {
        pending.unreported++
        pending.addRejection({
          sequence: pending.nextSequence++,
          reason: 'malformed',
          detail: error.message,
        })
      }
    } finally {
      this.#taking = undefined
    }
  }

  /**
   * Returns a report of the batch's entries settled since its last report, and updates the peer's
   * counters.
   */
  #reportOf(pending: PendingBatch): InboxReport | undefined {
    const { session, unreported: count } = pending
    const bytes = pending.remaining === 0 ? pending.bytes : 0
    if (count === 0 && bytes === 0) return undefined
    pending.unreported = 0
    pending.bytes -= bytes
    const rejections = pending.takeRejections()
    this.#counters.of(session.pid).received += count - rejections.length
    return { type: 'settled', session, count, bytes, rejections }
  }

  #takeEntry(pending: PendingBatch, sequence: number): void {
    const { session, cursor } = pending
    const envelope = this.#decode(session, cursor, pending, sequence)
    if (envelope === undefined || this.gate?.(envelope) === false) return
    this.#route(envelope, cursor.envelopeBytes)
  }

  #route(envelope: Envelope, bytes: number): void {
    if (envelope.re !== undefined && this.#giveReply(envelope)) return
    if (this.#divert?.(envelope) === true) return
    if (this.#isBuffering) this.#buffered.push(envelope, bytes)
    else this.#emit(envelope)
  }

  /**
   * Decodes the entry at `cursor`. For an invalid entry, returns undefined, and adds a rejection to
   * `batch` if given.
   */
  #decode(
    session: InboundSession,
    cursor: EntryCursor,
    batch?: PendingBatch,
    sequence = 0,
  ): Envelope | undefined {
    const { re, body, start, end, owned, binaries } = cursor
    if (cursor.messageBytes > this.#limits.maxMessageBytes) {
      const limit = `the limit is ${this.#limits.maxMessageBytes}`
      return void batch?.addRejection({
        sequence,
        reason: 'too-large',
        detail: `the message is ${cursor.messageBytes} bytes, but ${limit}`,
      })
    }
    let msg: unknown
    try {
      msg = this.#codec.decode(body, start, end, owned, binaries)
    } catch (error) {
      const { reason, message: detail } = error as NotDecodableError
      return void batch?.addRejection({ sequence, reason, detail })
    }
    if (cursor.isError && (re === undefined || !isReplyError(msg))) {
      return void batch?.addRejection({
        sequence,
        reason: 'malformed',
        detail: 'an error reply must have the fields re, code and message',
      })
    }
    return this.#envelopeOf(session, cursor, msg)
  }

  /** Passes a reply to the requests that wait for it, and returns whether there were any. */
  #giveReply(envelope: Envelope): boolean {
    if (this.#replyConsumers.isEmpty) return false
    const consumers = this.#replyConsumers.find(envelope.pid, envelope.re as MsgId)
    for (const consumer of consumers) consumer.reply(envelope)
    return consumers.length > 0
  }

  #emit(envelope: Envelope): void {
    if (!this.#subject.observed) this.#countUnobserved(1)
    this.#subject.next(envelope)
  }

  #countUnobserved(count: number): void {
    this.unobserved += count
    if (this.#unobservedReported) return
    this.#unobservedReported = true
    this.#events.next({ type: 'inbox-unobserved' })
  }
}

/** Creates an envelope that has headers or is an error reply. */
function withExtras(
  { pid, incarnation, msgId, re }: Pick<Envelope, 'pid' | 'incarnation' | 'msgId' | 're'>,
  headers: EnvelopeHeaders | undefined,
  isError: boolean,
  msg: unknown,
): Envelope {
  return {
    pid,
    incarnation,
    msgId,
    ...optionalFields({
      re,
      headers,
      error: isError ? toReplyError(msg as ReplyError) : undefined,
    }),
    msg: isError ? undefined : msg,
  }
}

/**
 * Calls the probe. This is a separate function because its closure would slow down `#envelopeOf`
 * even without a probe.
 */
function notifyProbe(probe: Probe, envelope: Envelope, cursor: EntryCursor): void {
  probe.received(envelope, () => cursor.wholeBody())
}

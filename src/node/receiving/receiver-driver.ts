/** Runs the receiver state machine of one channel: feeds it frames, and performs its effects. */
import { remember } from '../../common/base/remember.ts'
import type { BindOptions, Binding, ConnectionId, Frame } from '../../common/ports/transport.ts'
import type {
  Receiver,
  ReceiverContext,
  ReceiverEffect,
  ReceiverEvent,
} from '../protocol/receiver/receiver-state.ts'
import type { Incarnation } from '../../common/model/envelope.ts'
import type { InboundBatch } from '../protocol/session/inbound-session.ts'
import { MalformedFrame } from '../../common/codec/bytes/frame-bytes.ts'
import type { NodeEvent } from '../../common/model/node-event.ts'
import type { Pid } from '../../common/model/pid.ts'
import {
  type Acknowledgement,
  CHALLENGE_BYTES,
  FRAME_TYPE,
  type WireMember,
} from '../protocol/wire/frames.ts'
import { type Environment, randomBytes } from '../../common/ports/environment.ts'
import { FRAME_COST_BYTES, ReceiverBudgets } from './receiver-budgets.ts'
import { SerialQueue } from '../../common/base/serial-queue.ts'
import type { Subject } from 'rxjs'
import { decodeFrame } from '../protocol/wire/decode-frame.ts'
import { abandonedConnections } from '../protocol/receiver/abandoned.ts'
import { admitsKey } from '../protocol/receiver/receiver-keys.ts'
import { isExpected } from '../protocol/receiver/caller-frames.ts'
import { stepReceiver } from '../protocol/receiver/receiver.ts'
import { LATE_ACK_DELAY_MS } from '../../common/ports/flow-port.ts'
import { isGroupChannel } from '../../common/model/channel.ts'

/** The default delay of a non-urgent acknowledgement, so that it can be combined with others. */
const ACK_DELAY_MS = 5
/**
 * The most unacknowledged topic traffic for which the longer ACK delay applies: half of the
 * smallest send window of topics.
 */
const UNHURRIED_MAX = { entries: 32, bytes: 32 * 1024 }
/** The minimum interval between scans for abandoned connections. */
const SWEEP_MS = 1_000

/** The most connections to keep in `#excused`. */
const EXCUSED_MAX = 1_024

const BEFORE_HANDSHAKE = 'the connection sent frames before completing the handshake'

const NO_MEMBERS: ReadonlySet<Pid> = new Set()

/**
 * The inbox's report on a session's entries: settled in order, delivered out of order, or
 * discarded.
 */
export type InboxReport = Extract<
  ReceiverEvent,
  { readonly type: 'settled' | 'taken-early' | 'discarded' }
>

/** The consumer of the batches that a receiver accepts. `Inbox` implements it. */
export interface BatchConsumer {
  /** Queues a batch. Its bytes still belong to the transport until `copyBorrowed` is called. */
  enqueue(batch: InboundBatch): void
  /** Starts the time slice that the following `take` calls share. */
  startTaking(): void
  /**
   * Processes as much of the next pending batch as possible. Only the driver calls it, and never
   * re-entrantly.
   *
   * @returns a report; undefined if nothing more can be processed now
   */
  take(): InboxReport | undefined
  /**
   * Copies the pending entries out of the transport's buffers, which are valid only during its
   * callback.
   */
  copyBorrowed(): void
  /**
   * Drops the pending entries of non-members, including the rest of the batch being processed.
   *
   * @returns a report of the entries already taken from that batch
   */
  discardNonMembers(members: Pick<ReadonlySet<Pid>, 'has'>): InboxReport | undefined
}

/** Handles requests for the member list. It may return the list, refuse, or not answer at all. */
export interface MemberRequestHandler {
  /** Returns whether a pid that is not a peer could be admitted. */
  mayAdmit(pid: Pid): boolean
  answer(
    requester: WireMember,
    profile?: string,
    connection?: ConnectionId,
  ): readonly WireMember[] | string | undefined
  /**
   * Returns this node's `joinCluster` profile, for a requester that sent its own. Called after
   * `answer`.
   */
  profileFor?(requester: WireMember, profile: string): string | undefined
}

/** Is notified when peers connect to this node, and when their DATA carries acknowledgements. */
export interface SenderObserver {
  senderAccepted(pid: Pid, incarnation: Incarnation): void
  /** Called when a peer has opened a new connection, which shows that it is reachable again. */
  senderConnected?(pid: Pid): void
  /** Returns whether the outgoing link to `pid` has reached a newer process than `incarnation`. */
  isReplaced?(pid: Pid, incarnation: Incarnation): boolean
  /** Called when a peer's DATA carries an acknowledgement for our outgoing session to it. */
  acknowledged(pid: Pid, incarnation: Incarnation, acknowledgement: Acknowledgement): void
}

export interface ReceiverParts {
  readonly environment: Environment
  readonly binding: Pick<Binding, 'send' | 'throttle' | 'disconnect'> &
    Required<Pick<ReceiverContext, 'mayClaim'>> & { forget(connection: ConnectionId): void }
  readonly receiver: Receiver
  readonly senders: SenderObserver
  /** Called after a sender was accepted. */
  readonly onCall?: (() => void) | undefined
  readonly isExpected?: ReceiverContext['isExpected'] | undefined
  readonly events: Pick<Subject<NodeEvent>, 'next'>
}

/** An item in the driver's queue: a receiver event, or an action to run between events. */
type Work = ReceiverEvent | 'take' | 'closed'

/**
 * Runs the receiver's steps one at a time. After a step's effects, the inbox processes the new
 * batches, and each of its reports becomes another step.
 */
export class ReceiverDriver {
  readonly #environment: Environment
  readonly #binding: ReceiverParts['binding']
  readonly #senders: SenderObserver
  readonly #onCall: ReceiverParts['onCall']
  readonly #events: Pick<Subject<NodeEvent>, 'next'>
  readonly #queue = new SerialQueue<Work, ReceiverDriver>(ReceiverDriver.#run, this)
  readonly #context: ReceiverContext
  readonly #budgets = new ReceiverBudgets()
  #receiver: Receiver
  #inbox: BatchConsumer | undefined
  #memberRequests: MemberRequestHandler | undefined
  #heard: Set<ConnectionId | undefined> | undefined
  /**
   * The connections whose in-flight frames are dropped silently until their next HELLO, because
   * their handshake was reset.
   */
  #excused: Map<ConnectionId, true> | undefined
  #sweptMs = -Infinity
  #flushScheduled = false
  /** The ACK delays for which a timer is running. */
  readonly #delays = new Set<number>()
  /**
   * Counts since the last ACK flush: all settled entries, the entries whose sender does not wait
   * for an ACK, and the bytes of the latter.
   */
  #unflushed = { settled: 0, unhurried: 0, bytes: 0 }
  #onClosed: (() => void) | undefined

  constructor(parts: ReceiverParts) {
    this.#environment = parts.environment
    this.#binding = parts.binding
    this.#senders = parts.senders
    this.#onCall = parts.onCall
    this.#events = parts.events
    this.#receiver = parts.receiver
    const { monotonicMs } = parts.environment
    this.#context = {
      monotonicMs,
      isReplaced: (pid, incarnation) => parts.senders.isReplaced?.(pid, incarnation) === true,
      isExpected: (endpoint) => parts.isExpected?.(endpoint) === true,
      challenge: () => randomBytes(parts.environment, CHALLENGE_BYTES),
      mayClaim: (connection, pid) => parts.binding.mayClaim(connection, pid),
      mustWait: (connection) => this.#budgets.rejections.isExceeded(connection, monotonicMs),
    }
  }

  static #run(this: void, work: Work, driver: ReceiverDriver): void {
    if (work === 'take') driver.#takePending()
    else if (work === 'closed') driver.#onClosed?.()
    else if (isInboxReport(work)) driver.#applyReport(work)
    else driver.#step(work)
  }

  /** Sets the inbox that gets all batches, and the handler for member list requests. */
  start(inbox: BatchConsumer, memberRequests?: MemberRequestHandler): void {
    this.#inbox = inbox
    this.#memberRequests = memberRequests
  }

  /** Adds the node's keys, and a check of which callers to admit, to a binding's options. */
  withSecurity(options: BindOptions): BindOptions {
    const { keys, cluster, pid } = this.#receiver
    const admitsPid = (caller: Pid): boolean =>
      this.#receiver.members.has(caller) || this.#memberRequests?.mayAdmit(caller) === true
    if (keys === undefined) return { ...options, admitsPid }
    const admits = (publicKey: Uint8Array): boolean => admitsKey(this.#receiver, publicKey)
    const security = { keys: keys.listenerPair, domain: `${cluster} ${pid}`, admits }
    return { ...options, security }
  }

  /** Returns whether a connection has sent this receiver a valid HELLO. */
  knows(connection: ConnectionId): boolean {
    return this.#receiver.handshakes.has(connection) || this.#receiver.requesting.has(connection)
  }

  /** The connections that have sent this receiver a valid HELLO. */
  get connections(): readonly ConnectionId[] {
    return [...this.#receiver.handshakes.keys(), ...this.#receiver.requesting.keys()]
  }

  /** Asks an unknown connection for a HELLO. */
  requireHello(connection: ConnectionId): void {
    this.excuse(connection)
    this.#queue.run({ type: 'unexpected', connection })
  }

  /** Suppresses `bad-frame` events for a connection's unexpected frames, until its next HELLO. */
  excuse(connection: ConnectionId): void {
    remember((this.#excused ??= new Map()), connection, true, EXCUSED_MAX)
  }

  /** Returns the senders whose connection has received a frame since the last call. */
  takeHeard(): ReadonlySet<Pid> {
    const sessions = [...this.#receiver.sessions.values()]
    const heard = sessions.filter(({ connection }) => this.#heard?.has(connection))
    this.#heard = new Set()
    return new Set(heard.map(({ pid }) => pid))
  }

  frame(connection: ConnectionId, parts: Frame): void {
    this.#heard?.add(connection)
    const detail = this.#reasonToDrop(connection, parts)
    if (detail !== undefined) {
      if (detail === BEFORE_HANDSHAKE && this.#isLeftOver(connection))
        this.#binding.throttle?.(connection, parts)
      else this.#drop(connection, parts, detail)
      return
    }
    try {
      // `'caller'` names the end that has sent the frame.
      this.#queue.run({ type: 'frame', connection, frame: decodeFrame(parts, 'caller') })
    } catch (error) {
      if (!(error instanceof MalformedFrame)) throw error
      this.#budgets.malformed.spend(connection, 1, this.#environment.monotonicMs())
      this.#drop(connection, parts, error.message)
    }
  }

  disconnected(connection: ConnectionId): void {
    this.#budgets.forget(connection)
    this.#excused?.delete(connection)
    this.#queue.run({ type: 'disconnected', connection })
  }

  /** Replaces the set of accepted senders, and drops the pending entries of all others. */
  setMembers(pids: ReadonlySet<Pid>): void {
    for (const pid of this.#receiver.members) if (!pids.has(pid)) this.#disconnect(pid)
    this.#discardNonMembers(pids)
    this.#queue.run({ type: 'members', pids })
  }

  /**
   * Requires a new HELLO from each sender that authenticated with a key that has since been
   * removed, and accepts no entries from it until then.
   */
  keysChanged(): void {
    this.#queue.run({ type: 'keys' })
  }

  addMember(pid: Pid): void {
    this.#queue.run({ type: 'add-member', pid })
  }

  /** Stops accepting a sender, and drops its pending entries. */
  removeMember(pid: Pid): void {
    this.#disconnect(pid)
    this.#discardNonMembers({ has: (other) => other !== pid })
    this.#queue.run({ type: 'remove-member', pid })
  }

  /** Makes the inbox process its pending batches. */
  takePending(): void {
    this.#queue.run('take')
  }

  setPaused(paused: boolean): void {
    this.#queue.run({ type: 'pause', paused })
  }

  /**
   * Sends BYE to all connected senders, with each session's final position, and then calls
   * `onClosed`.
   */
  close(onClosed: () => void): void {
    this.#onClosed = onClosed
    this.#discardNonMembers(NO_MEMBERS)
    this.#queue.run({ type: 'bye' })
    this.#queue.run('closed')
  }

  /**
   * Closes a peer's incoming connections. Only the main receiver does so, on behalf of all
   * channels.
   */
  #disconnect(pid: Pid): void {
    if (this.#receiver.channel === undefined) this.#binding.disconnect?.(pid)
  }

  /**
   * Drops the pending entries of non-members. The inbox's report is applied first, so that BYE or a
   * removed member's last ACK includes it.
   */
  #discardNonMembers(members: Pick<ReadonlySet<Pid>, 'has'>): void {
    const report = this.#inbox?.discardNonMembers(members)
    if (report !== undefined) this.#queue.run(report)
  }

  /**
   * Returns whether an unexpected frame may be harmless: it was already in flight when its session
   * ended, or when we asked for a new HELLO.
   */
  #isLeftOver(connection: ConnectionId): boolean {
    const hadSessions = (this.#receiver.handshakes.get(connection)?.pids.length ?? 0) > 0
    return hadSessions || this.#excused?.has(connection) === true
  }

  #drop(connection: ConnectionId, parts: Frame, detail: string): void {
    this.#binding.throttle?.(connection, parts)
    this.#events.next({ type: 'bad-frame', detail })
  }

  /**
   * Returns the reason to drop a frame undecoded, if any. Control frames are rate-limited here.
   * DATA needs a session, whose flow control window limits it.
   */
  #reasonToDrop(connection: ConnectionId, { 0: first }: Frame): string | undefined {
    const { monotonicMs } = this.#environment
    const { control, malformed, unexpected } = this.#budgets
    if (malformed.isExceeded(connection, monotonicMs)) {
      return (
        'the connection has sent too many malformed frames, so all of its frames are being ' +
        'ignored for a while'
      )
    }
    const type = first?.[0]
    if (!isExpected(this.#receiver, connection, type)) {
      if (!unexpected.isExceeded(connection, monotonicMs)) {
        unexpected.spend(connection, 1, monotonicMs())
        this.#queue.run({ type: 'unexpected', connection })
      }
      return BEFORE_HANDSHAKE
    }
    if (first === undefined || type === FRAME_TYPE.data) return undefined
    if (control.isExceeded(connection, monotonicMs)) {
      return 'the connection exceeded its rate limit for control frames'
    }
    control.spend(connection, FRAME_COST_BYTES + first.length, monotonicMs())
    return undefined
  }

  #step(event: ReceiverEvent): void {
    if (event.type === 'settled') this.#unflushed.settled += event.count
    else if (event.type === 'flush') this.#unflushed = { settled: 0, unhurried: 0, bytes: 0 }
    const { 0: receiver, 1: effects } = stepReceiver(this.#receiver, event, this.#context)
    this.#receiver = receiver
    this.#countAnswers(event, effects)
    let hasBatches = false
    let hasAcknowledgements = false
    for (const effect of effects) {
      if (effect.type === 'deliver') {
        this.#inbox?.enqueue(effect.batch)
        hasBatches = true
      } else if (effect.type === 'acknowledged') {
        hasAcknowledgements = true
      } else {
        this.#perform(effect)
      }
    }
    if (event.type === 'frame' && event.frame.type !== 'data') this.#noteCallers(event)
    // Apply acknowledgements before delivering batches, so that a request's receipt comes before
    // its reply.
    if (hasAcknowledgements) this.#passAcknowledgements(effects)
    if (hasBatches) {
      this.#takePending()
      this.#inbox?.copyBorrowed()
    } else if (event.type === 'frame' && event.frame.type === 'data') {
      // Report the frame as useless: it had only duplicates, or entries after a gap or beyond the
      // credit.
      this.#binding.throttle?.(event.connection, event.frame.batches[0]?.parts ?? [])
    }
    this.#scheduleAcks()
  }

  #noteCallers({ connection, frame }: Extract<ReceiverEvent, { readonly type: 'frame' }>): void {
    if (frame.type !== 'hello' && frame.type !== 'proof') return
    if (frame.type === 'hello') {
      this.#excused?.delete(connection)
      this.#forgetAbandoned()
    }
    for (const { pid } of frame.offers) {
      const isAccepted = this.#receiver.sessions.get(pid)?.connection === connection
      if (isAccepted) this.#senders.senderConnected?.(pid)
    }
  }

  /**
   * Forgets abandoned connections. Running on each HELLO is enough, without a timer, because only
   * HELLO adds connections.
   */
  #forgetAbandoned(): void {
    const nowMs = this.#environment.monotonicMs()
    if (nowMs - this.#sweptMs < SWEEP_MS) return
    this.#sweptMs = nowMs
    for (const connection of abandonedConnections(this.#receiver, nowMs)) {
      this.#binding.forget(connection)
    }
  }

  #countAnswers(event: ReceiverEvent, effects: readonly ReceiverEffect[]): void {
    const requester = event.type === 'frame' && event.frame.type !== 'data' && event.connection
    for (const effect of effects) {
      if (effect.type !== 'send') continue
      const { connection, frame } = effect
      const isAnswer = connection === requester
      if (!isAnswer && effect.hasRejections !== true) continue
      const budget = isAnswer ? this.#budgets.control : this.#budgets.rejections
      budget.spend(connection, frame[0]?.length ?? 0, this.#environment.monotonicMs())
    }
  }

  #passAcknowledgements(effects: readonly ReceiverEffect[]): void {
    for (const effect of effects) {
      if (effect.type !== 'acknowledged') continue
      this.#senders.acknowledged(effect.pid, effect.incarnation, effect.acknowledgement)
    }
  }

  #takePending(): void {
    this.#inbox?.startTaking()
    for (;;) {
      const report = this.#inbox?.take()
      if (report === undefined) return
      this.#applyReport(report)
    }
  }

  #applyReport(report: InboxReport): void {
    this.#step(report)
    if (report.type !== 'settled') return
    const { session, rejections } = report
    for (const { reason, detail } of rejections) {
      this.#events.next({ type: 'bad-frame', pid: session.pid, detail: `${reason}: ${detail}` })
    }
  }

  #perform(effect: Exclude<ReceiverEffect, { readonly type: 'deliver' | 'acknowledged' }>): void {
    if (effect.type === 'send') this.#binding.send(effect.connection, effect.frame)
    else if (effect.type === 'accepted-sender') {
      this.#senders.senderAccepted(effect.pid, effect.incarnation)
      this.#onCall?.()
    } else if (effect.type === 'asked') {
      const { request } = effect
      const { requester, profile: theirs } = request
      const answer = this.#memberRequests?.answer(requester, theirs, request.connection)
      if (answer === undefined) return
      const profile =
        theirs === undefined ? undefined : this.#memberRequests?.profileFor?.(requester, theirs)
      this.#queue.run({ type: 'answer', request, answer, profile })
    } else this.#events.next(effect)
  }

  #scheduleAcks(): void {
    const { pendingAcks, ackNow } = this.#receiver
    if (pendingAcks.length === 0) return
    if (ackNow) this.scheduleFlush()
    else this.#delayFlush()
  }

  /**
   * Flushes the ACKs in a microtask, so that one frame acknowledges all entries processed in this
   * task.
   */
  scheduleFlush(): void {
    if (this.#flushScheduled) return
    this.#flushScheduled = true
    this.#environment.microtask(() => {
      this.#flushScheduled = false
      this.#queue.run({ type: 'flush' })
    })
  }

  /**
   * Records that the current entry's sender is not waiting for its acknowledgement, so the ACK may
   * be delayed longer.
   */
  noteUnhurried(bytes: number): void {
    this.#unflushed.unhurried++
    this.#unflushed.bytes += bytes
    this.#receiver.hasUnhurriedAcks = true
  }

  #delayFlush(): void {
    const { settled, unhurried, bytes } = this.#unflushed
    const isLight = settled <= UNHURRIED_MAX.entries && bytes <= UNHURRIED_MAX.bytes
    const mayBeLate = isLight && unhurried > 0 && unhurried >= settled
    const delayMs =
      mayBeLate || isGroupChannel(this.#receiver.channel) ? LATE_ACK_DELAY_MS : ACK_DELAY_MS
    if (this.#delays.has(delayMs) || this.#delays.has(ACK_DELAY_MS)) return
    this.#delays.add(delayMs)
    this.#environment.scheduler.schedule(() => {
      this.#delays.delete(delayMs)
      this.#queue.run({ type: 'flush' })
    }, delayMs)
  }
}

function isInboxReport(event: ReceiverEvent): event is InboxReport {
  return event.type === 'settled' || event.type === 'taken-early' || event.type === 'discarded'
}

/**
 * Creates the parts of a node and connects them.
 *
 *     outbox ──► dispatcher ──► peer outbox ──► link driver ──► connection
 *                    ▲               (one per peer)
 *     peers ─────────┼──► link states
 *                    ▼
 *     inbox ◄── receiver driver ◄── binding
 */
import { AsyncSubject, type Observable, ReplaySubject, takeUntil, throwIfEmpty } from 'rxjs'
import type { Admit } from '../model/admission.ts'
import { Admissions } from './admission/admissions.ts'
import type { NodeConfig } from '../config/config.ts'
import type { Envelope, Incarnation, MsgId, OutgoingEnvelope } from '../model/envelope.ts'
import { isMsgId } from '../model/envelope.ts'
import type { Links, Peer, Peers } from '../model/peer.ts'
import { PeersSubject, endpointsOf } from './peers-subject.ts'
import { type Recorder, createRecorder } from '../recording/recorder.ts'
import { A_PID, type Rule, checkArgument } from '../model/check-arguments.ts'
import { ClusterError } from '../model/cluster-error.ts'
import { type AskerParts, type Seed, askMembers } from './admission/ask-members.ts'
import type { ClusterNode, ReadyOptions } from './cluster-node.ts'
import type { DeadLetter, DeadReason } from '../model/dead-letter.ts'
import { DeadLetters } from './dead-letters.ts'
import { Dispatcher } from './sending/dispatcher.ts'
import { OPERATIONS, traceDelivery } from '../ports/diagnostics.ts'
import type { Environment } from '../ports/environment.ts'
import { Inbox } from './receiving/inbox.ts'
import { LinkPool } from './links/link-pool.ts'
import { LinkStates } from './link-states.ts'
import { NodeCounters } from './counters.ts'
import type { NodeEvent } from '../model/node-event.ts'
import { NodeEvents } from './node-events.ts'
import { Outbox } from './sending/outbox.ts'
import { type Pause, createPause } from './subjects/pause.ts'
import type { Pid } from '../model/pid.ts'
import type { Probe } from '../ports/probe.ts'
import type { Receipts, ReplyConsumer } from '../ports/mailbox.ts'
import { ReceiverDriver } from './receiving/receiver-driver.ts'
import { ReplyConsumers } from './receiving/reply-consumers.ts'
import type { Recording } from '../recording/recording.ts'
import { Shutdown } from './shutdown.ts'
import type { Stats } from '../model/stats.ts'
import type { Transport } from '../ports/transport.ts'
import { createReceiver } from '../protocol/receiver/receiver-state.ts'
import { bindOptionsOf } from './transport-options.ts'
import { messagePack } from '../codec/message-pack.ts'
import { randomIncarnation } from './incarnation.ts'
import { resolvePeer } from '../config/check-peers.ts'
import { provideServices } from '../ports/node-services.ts'

const A_MSG_ID: Rule = { expected: 'a msgId', accepts: isMsgId }

/**
 * Opens a node from its own part of a config, which is not checked.
 *
 * @throws ClusterError `DESCRIPTORS_EXHAUSTED`
 */
export function openConfigured(
  config: NodeConfig,
  environment: Environment,
  transport: Transport,
  { probe, admit }: { readonly probe?: Probe | undefined; readonly admit?: Admit | undefined } = {},
): ClusterNode {
  return new OpenNode(environment, config, transport, probe, admit)
}

class OpenNode implements ClusterNode {
  readonly cluster: string
  readonly pid: Pid
  readonly incarnation: Incarnation
  readonly inbox: Observable<Envelope>
  readonly outbox: Outbox
  readonly peers: PeersSubject
  readonly links: LinkStates['published']
  readonly deadLetters: Observable<DeadLetter>
  readonly events: Observable<NodeEvent>
  readonly closing: Observable<void>
  readonly closed: Observable<void>
  readonly #config: NodeConfig
  readonly #asker: AskerParts
  readonly #events: NodeEvents
  readonly #deadLetters: DeadLetters
  readonly #bound = new ReplaySubject<string>(1)
  readonly #closed = new AsyncSubject<void>()
  readonly #recorder: Recorder | undefined
  readonly #linkStates: LinkStates
  readonly #dispatcher: Dispatcher
  readonly #inbox: Inbox
  readonly #shutdown: Shutdown

  constructor(
    environment: Environment,
    config: NodeConfig,
    transport: Transport,
    userProbe: Probe | undefined,
    admit: Admit | undefined,
  ) {
    const pool = LinkPool.of(transport)
    const shortage = pool.descriptorShortage(endpointsOf(config.peers), config)
    // Check first: if the constructor throws, the caller has no node to close.
    if (shortage !== undefined) throw shortage
    const codec = messagePack(config)
    const counters = new NodeCounters()
    const incarnation = randomIncarnation(environment)
    const recorder = createRecorder(environment, config, incarnation, codec, userProbe)
    const probe = recorder ?? userProbe
    const events = new NodeEvents(this, () => environment.monotonicMs())
    this.#events = events
    this.#deadLetters = new DeadLetters(this, (reason) =>
      environment.warn?.(unseenDeadLetter(config.pid, reason)),
    )
    const linkStates = new LinkStates(environment, config.peers.keys())
    const replyConsumers = new ReplyConsumers(this)
    const { pid, cluster, windowBytes, maxMessageBytes, maxMessageValues, keys } = config
    const receiverState = createReceiver({
      pid,
      cluster,
      incarnation,
      windowBytes,
      maxMessageBytes,
      maxMessageValues,
      keys,
      admitsOthers: admit !== undefined,
    })

    const dispatcher = new Dispatcher({
      environment,
      config,
      incarnation,
      pool,
      codec,
      counters,
      linkStates,
      events,
      deadLetters: this.#deadLetters,
      replyConsumers,
      probe,
      inbound: receiverState,
    })
    const receiver = new ReceiverDriver({
      environment,
      transport,
      endpoint: config.bind,
      options: bindOptionsOf(config),
      receiver: receiverState,
      senders: dispatcher,
      events,
      bound: this.#bound,
    })
    const inbox = new Inbox({
      environment,
      receiver,
      codec,
      limits: config,
      counters,
      events,
      replyConsumers,
      probe,
    })
    const shutdown = new Shutdown(environment, config.closeTimeoutMs, dispatcher, receiver, () =>
      this.#complete(),
    )

    this.#config = config
    this.#recorder = recorder
    this.#linkStates = linkStates
    this.#dispatcher = dispatcher
    this.#inbox = inbox
    this.#shutdown = shutdown
    this.cluster = cluster
    this.pid = pid
    this.incarnation = incarnation
    this.inbox = inbox.envelopes
    this.outbox = new Outbox(this, dispatcher, events, () => environment.warn?.(lateEnvelope(pid)))
    this.links = linkStates.published
    this.deadLetters = this.#deadLetters.asObservable()
    this.events = events.published
    this.closing = shutdown.started.asObservable()
    provideServices(this, { limits: config, holdClose: (work) => shutdown.hold(work) })
    this.closed = this.#closed.asObservable()
    this.peers = new PeersSubject(config.peers, {
      rules: config,
      pool,
      receiver,
      linkStates,
      dispatcher,
      shutdown,
      events,
      warn: (message) => environment.warn?.(message),
    })
    const { peers } = this
    const { monotonicMs } = environment
    this.#asker = { config, environment, transport, incarnation, peers: () => peers.current }
    receiver.start(
      inbox,
      new Admissions({ config, admit, peers, links: this.links, events, monotonicMs }),
    )
    recorder?.attach({ events, peers: this.peers })
    if (userProbe?.event !== undefined) events.subscribe((event) => userProbe.event?.(event))
    this.peers.start()
  }

  addPeer(peer: Pid | Peer): void {
    if (this.#shutdown.isStarted) return
    this.peers.addPeer(typeof peer === 'number' ? resolvePeer(this.#config, peer) : peer)
  }

  removePeer(pid: Pid): void {
    checkArgument('removePeer', 'pid', pid, A_PID)
    if (!this.#shutdown.isStarted) this.peers.removePeer(pid)
  }

  get isClosing(): boolean {
    return this.#shutdown.isStarted
  }

  deliver(envelope: OutgoingEnvelope): Receipts {
    if (!OPERATIONS.deliver.hasSubscribers) return this.#deliver(envelope)
    return traceDelivery(this, envelope, (traced) => this.#deliver(traced))
  }

  consumeReplies(pid: Pid, consumer: ReplyConsumer): () => void {
    checkArgument('consumeReplies', 'pid', pid, A_PID)
    return this.#inbox.consumeReplies(pid, consumer)
  }

  ignoreReplies(re: MsgId): void {
    checkArgument('ignoreReplies', 're', re, A_MSG_ID)
    this.#inbox.ignoreReplies(re)
  }

  askMembers(seed: Seed): Observable<Peers> {
    const answer = askMembers(this.#asker, seed)
    const closed = (): ClusterError => new ClusterError('CLOSED', `node ${this.pid} was closed`)
    return answer.pipe(takeUntil(this.closed), throwIfEmpty(closed))
  }

  ready(options?: number | ReadyOptions): Observable<Links> {
    return this.#linkStates.ready(options)
  }

  bound(): Observable<string> {
    return this.#bound.asObservable()
  }

  stats(): Stats {
    const { received, unobserved, lateReplies, pauses } = this.#inbox
    const peers = this.#dispatcher.stats()
    const { copied, lagMs } = this.#dispatcher
    const deadLetters = this.#deadLetters.counts()
    const totals = this.#dispatcher.counters()
    const taken = { received, unobserved, lateReplies }
    return { ...totals, ...taken, copied, pauses, lagMs, deadLetters, peers }
  }

  recording(): Recording | undefined {
    return this.#recorder?.recording()
  }

  pause(): Pause {
    return createPause(this.#inbox.pause())
  }

  close(): Promise<void> {
    return this.#shutdown.start()
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  #deliver(envelope: OutgoingEnvelope): Receipts {
    return this.#dispatcher.deliver(envelope, this.peers.current.keys())
  }

  #complete(): void {
    this.outbox.end()
    this.#inbox.complete()
    this.#linkStates.end()
    this.peers.end()
    this.#events.next({ type: 'closed' })
    this.#events.complete()
    // Has no effect on a node that was bound: `bound()` has completed.
    this.#bound.error(new ClusterError('CLOSED', `node ${this.pid} was closed`))
    this.#deadLetters.complete()
    this.#closed.next()
    this.#closed.complete()
  }
}

function unseenDeadLetter(pid: Pid, reason: DeadReason): string {
  const advice = 'subscribe to its deadLetters, or write logTo(node, console)'
  return `node ${pid} has a dead letter (${reason}) that nothing receives: ${advice}`
}

/** `deadLetters` and `events` have completed by then. */
function lateEnvelope(pid: Pid): string {
  const advice = 'end the streams that feed its outbox, with takeUntil(node.closed)'
  return `node ${pid} is closed, and sends no envelope any more: ${advice}`
}

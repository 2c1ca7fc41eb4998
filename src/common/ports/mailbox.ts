/** The `Mailbox` interface: the part of a node that operators and protocols depend on. */
/// <reference lib="esnext.disposable" preserve="true" />
import type { BehaviorSubject, Observable, Observer, Subject, Subscription } from 'rxjs'
import type { Envelope, MsgId, OutgoingEnvelope, Receipt } from '../model/envelope.ts'
import type { Links, Peers } from '../model/peer.ts'
import type { Pid } from '../model/pid.ts'
import type { ChannelLimits } from '../model/channel.ts'
import type { DeadLetter } from '../model/dead-letter.ts'
import type { Stats } from '../model/stats.ts'

/** Receives the replies that pending requests are waiting for. */
export interface ReplyConsumer {
  /** Returns whether a request to this peer is waiting for this reply. */
  expects(pid: Pid, re: MsgId): boolean
  /** Receives a reply for which `expects` returned true. */
  reply(envelope: Envelope): void
  /**
   * Called when a peer reconnects as a new process. Requests that the old process accepted will get
   * no reply. Requests that it did not accept become dead letters, or are sent to the new process.
   */
  peerRestarted(pid: Pid): void
  /** Called when the node closes. No more replies will arrive. */
  closed(): void
}

/**
 * The part of a node that operators and protocols use. A test can pass a plain object.
 *
 * `In` is the type of incoming messages, and `Out` is the type of outgoing messages. For a node,
 * both are `unknown`. Use `typed` to get a mailbox whose messages are decoded.
 */
export interface Mailbox<In = unknown, Out = unknown> {
  readonly pid: Pid
  /** A hot stream of the envelopes from peers. */
  readonly inbox: Observable<Envelope<In>>
  /** Sends each envelope to its receiver. */
  readonly outbox: Observer<OutgoingEnvelope<Out>>
  /** The other members of the cluster. */
  readonly peers: Pick<BehaviorSubject<Peers>, 'value'> & Observable<Peers>
  /** The link to each peer, and its state. */
  readonly links: Observable<Links> & { readonly value: Links }
  /**
   * Emits once and completes when the node has closed. A later subscriber is notified immediately.
   * Use `takeUntil(mailbox.closed)` to end a protocol that reads the inbox and has timers, so that
   * it misses no envelope. A stream that only starts work ends earlier, at the node's `closing`.
   */
  readonly closed: Observable<void>
  /**
   * Sends the envelope when the result is first subscribed to. Emits a receipt and completes when
   * the receiver's inbox has accepted the envelope. Errors if the envelope becomes a dead letter.
   */
  deliver(envelope: OutgoingEnvelope<Out>): Receipts
  /**
   * Routes any replies that `consumer` expects to it instead of to the inbox. They are passed on as
   * soon as they arrive, even while the inbox is paused or buffering, so a reply can overtake
   * earlier envelopes from that peer. If a mailbox lacks this method, `request` reads its replies
   * from the inbox.
   *
   * @returns a function that stops the routing. Calling it again has no effect
   */
  consumeReplies?(pid: Pid, consumer: ReplyConsumer): () => void
  /**
   * Stops waiting for replies to a `msgId`. Replies that no consumer expects are then dropped and
   * counted, until that `msgId` is sent again. `request` calls this method when it ends.
   */
  ignoreReplies?(re: MsgId): void
  /**
   * Returns one of the node's channels. If a mailbox lacks this method, a Raft group uses the
   * mailbox's own inbox and outbox.
   */
  channel?(name: string, limits?: ChannelLimits): Channel
}

/** Options for `ready`. */
export interface ReadyOptions {
  /** How many peers must be up: an integer of at least 0. Default: all of them. */
  readonly count?: number | undefined
  /** How long to wait, in milliseconds. Default: Infinity. */
  readonly timeoutMs?: number | undefined
}

/**
 * A separate mailbox on a node, with its own ordering, queues and flow control. Created by
 * `node.channel`.
 */
export interface Channel extends Omit<Mailbox, 'channel'> {
  readonly name: string
  readonly outbox: Subject<OutgoingEnvelope>
  /** A hot stream of this channel's dead letters. The node's `deadLetters` emits them too. */
  readonly deadLetters: Observable<DeadLetter>
  consumeReplies(pid: Pid, consumer: ReplyConsumer): () => void
  ignoreReplies(re: MsgId): void
  /**
   * Connects the channel to all peers. Emits once and completes when `count` of them have opened
   * it. Fails with the same errors as `node.ready`.
   */
  ready(options?: number | ReadyOptions): Observable<Links>
  /** Returns the counters of this channel. `lateReplies`, `copied` and `lagMs` are always 0. */
  stats(): Stats
  /** Pauses this channel's inbox until the result is unsubscribed or disposed. Nothing is lost. */
  pause(): Subscription & Disposable
}

/** The receipts for one envelope. The envelope's id is available before the first subscription. */
export interface Receipts extends Observable<Receipt> {
  /**
   * The envelope's id. Undefined if the envelope is invalid or the mailbox does not provide ids.
   */
  readonly msgId?: MsgId | undefined
}

/** The mailbox port: what operators and protocols need of a node. */
/// <reference lib="esnext.disposable" preserve="true" />
import type { BehaviorSubject, Observable, Observer, Subject, Subscription } from 'rxjs'
import type { Envelope, MsgId, OutgoingEnvelope, Receipt } from '../model/envelope.ts'
import type { Links, Peers } from '../model/peer.ts'
import type { Pid } from '../model/pid.ts'
import type { ChannelLimits } from '../model/channel.ts'
import type { DeadLetter } from '../model/dead-letter.ts'
import type { Stats } from '../model/stats.ts'

/** Waits for the replies to requests. */
export interface ReplyConsumer {
  /** Returns whether a request to this peer waits for this reply. */
  expects(pid: Pid, re: MsgId): boolean
  /** Takes a reply that it expects. */
  reply(envelope: Envelope): void
  /**
   * Called when a peer is connected again as a new process: no reply will come to what its former
   * one has taken. What it had not taken is a dead letter, or goes to the new one.
   */
  peerRestarted(pid: Pid): void
  /** Called when the node closes: no reply will come. */
  closed(): void
}

/**
 * The part of a node that operators and protocols use. A test can pass a plain object.
 *
 * `In` is the type of the messages in the inbox, `Out` that of the messages for the outbox. Those
 * of a node are unknown; `typed` makes a mailbox whose messages are decoded.
 */
export interface Mailbox<In = unknown, Out = unknown> {
  readonly pid: Pid
  /** Hot: envelopes from peers. */
  readonly inbox: Observable<Envelope<In>>
  /** Sends each envelope to its receiver. */
  readonly outbox: Observer<OutgoingEnvelope<Out>>
  /** The other members of the cluster. */
  readonly peers: Pick<BehaviorSubject<Peers>, 'value'> & Observable<Peers>
  /** The link to each peer, and its state. */
  readonly links: Observable<Links> & { readonly value: Links }
  /**
   * Emits once and completes when the node has closed; so it does at once for a later subscriber.
   * `takeUntil(mailbox.closed)` ends a stream with the node.
   */
  readonly closed: Observable<void>
  /**
   * Lazy: sends at the first subscription. Emits a receipt and completes when the receiver's inbox
   * has taken the envelope; errors when the envelope is a dead letter.
   */
  deliver(envelope: OutgoingEnvelope<Out>): Receipts
  /**
   * Gives the replies of a peer that `consumer` expects to it instead of the inbox: on arrival,
   * also while the inbox is paused or buffers. So a reply can overtake earlier envelopes of that
   * peer.
   * `request` uses it; in a mailbox without it, `request` takes its replies from the inbox.
   *
   * @returns stops it; works once
   */
  consumeReplies?(pid: Pid, consumer: ReplyConsumer): () => void
  /**
   * Ends the wait for the replies to one `msgId`: those that no consumer expects are dropped from
   * now on, and counted, until that `msgId` is sent again. `request` uses it when it ends.
   */
  ignoreReplies?(re: MsgId): void
  /** Returns a channel of the node. Without it, a group uses this inbox and outbox. */
  channel?(name: string, limits?: ChannelLimits): Channel
}

/** Options of `ready`. */
export interface ReadyOptions {
  /** How many peers must be up: an integer of at least 0. Default: all of them. */
  readonly count?: number | undefined
  /** How long to wait, in milliseconds. Default: Infinity. */
  readonly timeoutMs?: number | undefined
}

/** A mailbox of a node with its own order, queues, credit and pause: see `node.channel`. */
export interface Channel extends Omit<Mailbox, 'channel'> {
  readonly name: string
  readonly outbox: Subject<OutgoingEnvelope>
  /** Hot: the dead letters of this channel. The node's `deadLetters` emits them too. */
  readonly deadLetters: Observable<DeadLetter>
  consumeReplies(pid: Pid, consumer: ReplyConsumer): () => void
  ignoreReplies(re: MsgId): void
  /**
   * Connects the channel to all peers. Emits once and completes when `count` of them have opened
   * it. Errors as `node.ready` does.
   */
  ready(options?: number | ReadyOptions): Observable<Links>
  /** Returns the counters of this channel. `lateReplies`, `copied` and `lagMs` are always 0. */
  stats(): Stats
  /** Stops this channel's inbox until the result is unsubscribed or disposed. Nothing is lost. */
  pause(): Subscription & Disposable
}

/** The receipts of one envelope, whose id is known before the first subscription. */
export interface Receipts extends Observable<Receipt> {
  /** Undefined for an invalid envelope, or where the mailbox does not provide it. */
  readonly msgId?: MsgId | undefined
}

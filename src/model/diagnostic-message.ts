/** What nodes and operators publish on the channels of `node:diagnostics_channel`. */
import type { DeadLetter } from './dead-letter.ts'
import type { Envelope, EnvelopeHeaders, MsgId, OutgoingEnvelope } from './envelope.ts'
import type { NodeEvent } from './node-event.ts'

/** What the channel `rx-cluster:send` publishes: an envelope that enters an outbox. */
export interface SendMessage {
  /** The node. */
  readonly mailbox: object
  /** As the application has passed it: it may be invalid. */
  readonly envelope: OutgoingEnvelope
  /** A subscriber can set it, to replace the headers of the envelope. */
  headers?: EnvelopeHeaders | undefined
}

/**
 * What the tracing channels publish. All events of one operation have the same object, so that a
 * subscriber can find what it began.
 *
 * An operation is one call of `deliver`, or one subscription of `request`. For the channel
 * `rx-cluster.reply` it is one request that `replyWith` or `handle` replies to.
 */
export interface OperationMessage<E = OutgoingEnvelope> {
  /** The node, or what was passed to the operator in its place. */
  readonly mailbox: object
  /** What is sent, or the request that is replied to. */
  readonly envelope: E
  /** What is called: the name of a definition, or `service/pattern` in NestJS. Otherwise absent. */
  readonly name?: string | undefined
  /** A subscriber of `start` can set it, to replace the headers of what is sent. */
  headers?: EnvelopeHeaders | undefined
  /**
   * A subscriber of `start` can set it, to run the operation within a context of its own. The
   * operation must run at once. Not for `rx-cluster.deliver`.
   */
  run?: ((operation: () => void) => void) | undefined
  /** The id that `deliver` has assigned, from the event `end` of `rx-cluster.deliver` on. */
  msgId?: MsgId | undefined
  /** Why the operation failed, from the event `error` on. */
  error?: unknown
}

/** What the channel `rx-cluster:dead-letter` publishes. */
export interface DeadLetterMessage {
  /** The node. */
  readonly mailbox: object
  readonly deadLetter: DeadLetter
}

/** What the channel `rx-cluster:late-reply` publishes: a reply to a `request` that had ended. */
export interface LateReplyMessage {
  /** The node. */
  readonly mailbox: object
  readonly envelope: Envelope
}

/** What the channels `rx-cluster:link` and `rx-cluster:event` publish. */
export interface EventMessage {
  /** The node. */
  readonly mailbox: object
  readonly event: NodeEvent
}

/**
 * The types of the messages that nodes and operators publish through `node:diagnostics_channel`.
 */
import type { DeadLetter } from './dead-letter.ts'
import type { Envelope, EnvelopeHeaders, MsgId, OutgoingEnvelope } from './envelope.ts'
import type { NodeEvent } from './node-event.ts'

/** Published on the `rx-cluster:send` diagnostics channel when an envelope enters an outbox. */
export interface SendMessage {
  /** The node that published this message. */
  readonly mailbox: object
  /** The envelope exactly as the application passed it. It may be invalid. */
  readonly envelope: OutgoingEnvelope
  /** @internal The topic's name, if the envelope is a published topic message. */
  readonly topic?: string | undefined
  /** A subscriber can set this field to replace the envelope's headers. */
  headers?: EnvelopeHeaders | undefined
}

/**
 * Published on the tracing channels. All events of one operation share the same object, so a
 * subscriber can match the end of an operation to its start.
 *
 * An operation is one call to `deliver` or one subscription to `request`. On the `rx-cluster.reply`
 * channel, it is one request that `replyWith` or `handle` answers.
 */
export interface OperationMessage<E = OutgoingEnvelope> {
  /** The node, or the mailbox that was passed to the operator instead of a node. */
  readonly mailbox: object
  /** The envelope being sent, or the request being answered. */
  readonly envelope: E
  /**
   * The name of the request's definition, or `service/pattern` in NestJS. Absent for other
   * operations.
   */
  readonly name?: string | undefined
  /** @internal The topic's name, if the operation is a listener handling a topic message. */
  readonly topic?: string | undefined
  /** @internal The last provider that a call to `oneOf` was sent to. */
  provider?: number | undefined
  /** A subscriber to `start` can set this field to replace the outgoing headers. */
  headers?: EnvelopeHeaders | undefined
  /**
   * A subscriber to `start` can set this field to run the operation in its own context. The
   * function must run the operation synchronously. Not supported on `rx-cluster.deliver`.
   */
  run?: ((operation: () => void) => void) | undefined
  /**
   * The id that `deliver` assigned. Available from the `end` event of `rx-cluster.deliver` onwards.
   */
  msgId?: MsgId | undefined
  /** The error that the operation failed with. Available from the `error` event onwards. */
  error?: unknown
}

/** Published on the `rx-cluster:dead-letter` diagnostics channel. */
export interface DeadLetterMessage {
  /** The node that published this message. */
  readonly mailbox: object
  readonly deadLetter: DeadLetter
}

/**
 * Published on the `rx-cluster:late-reply` diagnostics channel when a reply arrives after its
 * `request` has ended.
 */
export interface LateReplyMessage {
  /** The node that published this message. */
  readonly mailbox: object
  readonly envelope: Envelope
}

/** Published on the `rx-cluster:link` and `rx-cluster:event` diagnostics channels. */
export interface EventMessage {
  /** The node that published this message. */
  readonly mailbox: object
  readonly event: NodeEvent
}

/** Dead letters: envelopes that will not be delivered, each with its reason. */
import type { OutgoingEnvelope } from './envelope.ts'

/** The reason why an envelope became a dead letter. */
export type DeadReason =
  /**
   * The envelope is not an object, or its `pid`, `msgId`, `re` or `ttlMs` is invalid. Or a value of
   * a topic or presence does not match its schema.
   */
  | 'invalid'
  /** The node has no such peer. */
  | 'unknown-pid'
  /** The envelope is addressed to the sending node itself. */
  | 'self'
  /** A value in the message cannot be encoded. `detail` gives its path. */
  | 'not-encodable'
  /** The message exceeds the sender's or the receiver's `maxMessageBytes`. */
  | 'too-large'
  /** The message has more keys and values than `maxMessageValues`; `detail` gives the path. */
  | 'too-complex'
  /** The queue for the receiver is full (`bufSize`, `bufBytes`). */
  | 'queue-full'
  /** The envelope was queued for longer than its `ttlMs`. */
  | 'expired'
  /** The last subscriber to `deliver` unsubscribed before the envelope was sent. */
  | 'cancelled'
  /** The receiver was removed from `peers`. */
  | 'peer-removed'
  /** The receiver restarted before it acknowledged the envelope. */
  | 'peer-restarted'
  /** The receiver was unreachable for `peerTimeoutMs`. */
  | 'peer-timeout'
  /**
   * The envelope uses a feature that the receiver does not support: headers, an error reply or a
   * channel.
   */
  | 'unsupported'
  /** The receiver rejected the envelope. `detail` says why. */
  | 'rejected'
  /** This node was closed. */
  | 'closed'

/**
 * @internal The reasons that are caused by the envelope itself, so that resending it cannot help.
 */
export const MISTAKEN_REASONS: ReadonlySet<DeadReason> = new Set([
  'invalid',
  'not-encodable',
  'too-large',
  'too-complex',
])

/**
 * Whether a dead letter reached its receiver. `not-delivered` means that it certainly did not, and
 * `unknown` means that it was sent and may have arrived.
 */
export type Outcome = 'not-delivered' | 'unknown'

/** An envelope that will not be delivered. A broadcast yields one for each receiver. */
export interface DeadLetter {
  /**
   * The envelope as it was when it entered the outbox, with the receiver as `pid` and the assigned
   * `msgId`.
   */
  readonly envelope: OutgoingEnvelope
  readonly reason: DeadReason
  readonly outcome: Outcome
  /** Human-readable details, such as the path of the offending value, or a size and its limit. */
  readonly detail?: string | undefined
  /** The channel that the envelope was sent on. Absent for the node's own outbox. */
  readonly channel?: string | undefined
}

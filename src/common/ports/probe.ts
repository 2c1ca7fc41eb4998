/** The `Probe` interface, for observing the envelopes and events of a node. */
import type { DeadReason, Outcome } from '../model/dead-letter.ts'
import type { Envelope, EnvelopeHeaders, MsgId } from '../model/envelope.ts'
import type { NodeEvent } from '../model/node-event.ts'
import type { Pid } from '../model/pid.ts'

/** The fields of a sent envelope other than its message. */
export interface SentHeader {
  readonly msgId: MsgId
  readonly re?: MsgId | undefined
  readonly headers?: EnvelopeHeaders | undefined
  /** Whether the envelope is an error reply. If so, the encoded message is the error. */
  readonly isError: boolean
}

/**
 * Observes every envelope that a node sends, dead-letters or delivers. Recorders and simulation
 * checks use it. The methods are called synchronously, and must not throw or call the node.
 * `channel` is undefined for the node's own inbox and outbox.
 */
export interface Probe {
  /**
   * Called just before an envelope enters a receiver's queue, ahead of any other call for that
   * envelope. For a broadcast, it is called once per receiver. It is not called for an envelope
   * that cannot be encoded (`invalid`, `not-encodable`, `too-large`).
   *
   * @param decode decodes the message, or the error, as it was when it was sent
   * @param bytes returns the encoded message or error, whose bytes may change after this call
   */
  sent(
    to: Pid,
    header: SentHeader,
    decode: () => Pick<Envelope, 'msg' | 'error'>,
    bytes: () => Uint8Array,
    channel?: string,
  ): void
  /** Called when a sent envelope becomes a dead letter. */
  dead(to: Pid, msgId: MsgId, reason: DeadReason, outcome: Outcome, channel?: string): void
  /** @internal Called for an envelope that cannot be encoded. */
  unsent?(to: Pid | undefined, reason: DeadReason, detail: string, channel?: string): void
  /**
   * Called when the inbox accepts an envelope. The inbox emits the envelope next, or buffers it
   * until the first subscription.
   *
   * @param envelope the object that the application receives, which may change after this call
   * @param bytes returns the encoded message or error, whose bytes may change after this call
   */
  received(envelope: Envelope, bytes: () => Uint8Array, channel?: string): void
  /**
   * Called when the node emits an event. Unlike a subscription to `node.events`, a probe does not
   * count as handling the event, so an error that nothing else observes is still thrown.
   */
  event?(event: NodeEvent): void
}

/**
 * Internal interfaces for envelopes that reach an inbox without a network session: those that a
 * node sends to itself, and those that a simulation delays.
 */
import type { Envelope, MsgId, OutgoingEnvelope } from '../model/envelope.ts'
import type { Receipts } from './mailbox.ts'

/** A locally added envelope that is queued in an inbox. */
export interface LocalEnvelope {
  readonly envelope: Envelope
  readonly bytes: number
  /**
   * Called when the envelope reaches the front of the queue.
   * @returns whether the inbox should emit it
   */
  take(): boolean
  /** Called instead of `take` if the node closes first. */
  abandon?(): void
}

/**
 * A filter that is called with each envelope before the application gets it.
 * @returns false to withhold the envelope
 */
export type InboxGate = (envelope: Envelope) => boolean

/**
 * Creates the gate (the envelope filter) of an inbox.
 * @param add adds an envelope to that inbox, bypassing the gate
 */
export type GateFactory = (
  channel: string | undefined,
  add: (local: LocalEnvelope) => void,
) => InboxGate

/**
 * Delivers envelopes to the sender's own inbox. Invalid envelopes are not handled here, but left to
 * the ordinary outbox.
 */
export interface Loopback {
  /** @returns the `msgId` of the envelope; undefined if the envelope is invalid */
  send(envelope: OutgoingEnvelope): MsgId | undefined
  /**
   * Like `Mailbox.deliver`.
   * @returns undefined if the envelope is invalid
   */
  deliver(envelope: OutgoingEnvelope): Receipts | undefined
}

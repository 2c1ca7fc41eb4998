/** Envelopes that no session carries: a node's own, and delayed ones in a simulation. Not part of the API. */
import type { Envelope, MsgId, OutgoingEnvelope } from '../model/envelope.ts'
import type { Receipts } from './mailbox.ts'

/** An envelope that waits for its turn in an inbox. */
export interface LocalEnvelope {
  readonly envelope: Envelope
  readonly bytes: number
  /** Called when its turn has come. @returns whether the inbox emits it */
  take(): boolean
  /** Called instead if the node closes first. */
  abandon?(): void
}

/** Sees each envelope before the application does. @returns false to withhold the envelope */
export type InboxGate = (envelope: Envelope) => boolean

/** Creates the gate of an inbox. @param add passes an envelope to that inbox, behind the gate */
export type GateFactory = (
  channel: string | undefined,
  add: (local: LocalEnvelope) => void,
) => InboxGate

/** Sends envelopes to the inbox of the sender. An invalid one is left to the ordinary outbox. */
export interface Loopback {
  /** @returns the `msgId` of the envelope; undefined if the envelope is invalid */
  send(envelope: OutgoingEnvelope): MsgId | undefined
  /** As `Mailbox.deliver`. @returns undefined if the envelope is invalid */
  deliver(envelope: OutgoingEnvelope): Receipts | undefined
}

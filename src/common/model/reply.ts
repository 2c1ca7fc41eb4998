/** `reply`, which addresses an outgoing envelope to the sender of an incoming one. */
import { AN_OBJECT, checkArgument } from './check-arguments.ts'
import type { Envelope, OutgoingEnvelope } from './envelope.ts'

/**
 * Creates a reply to the sender of `envelope`, with `re` set to the envelope's `msgId`.
 *
 * The reply is addressed to the incarnation that sent the envelope. A restarted sender reuses the
 * same `msgId`s, so it could otherwise mistake the reply for the answer to another request.
 *
 * The request's headers are not copied. To pass them on, write
 * `{ ...reply(envelope, msg), headers }`.
 */
export function reply<T extends { readonly type: K }, K extends string>(
  envelope: Pick<Envelope, 'pid' | 'msgId'> & Partial<Pick<Envelope, 'incarnation'>>,
  msg: T,
): OutgoingEnvelope<T>
/** Creates a reply. This overload is for messages that have no literal `type` field. */
export function reply<T>(
  envelope: Pick<Envelope, 'pid' | 'msgId'> & Partial<Pick<Envelope, 'incarnation'>>,
  msg: T,
): OutgoingEnvelope<T>
export function reply<T>(
  envelope: Pick<Envelope, 'pid' | 'msgId'> & Partial<Pick<Envelope, 'incarnation'>>,
  msg: T,
): OutgoingEnvelope<T> {
  checkArgument('reply', 'envelope', envelope, AN_OBJECT)
  const { pid, incarnation, msgId } = envelope
  return { pid, toIncarnation: incarnation, re: msgId, msg }
}

/** Decodes a stream of envelopes, for `decodeMessage` and `typed`. */
import { type OperatorFunction, filter, map } from 'rxjs'
import type { Envelope } from '../model/envelope.ts'
import { withMessage } from '../ports/own-marks.ts'
import type { Decode, Mismatch } from './decode-with.ts'

/** Decodes the message of each envelope, and passes the envelopes that do not match to `reject`. */
export function decodeEnvelopes<A>(
  decode: Decode<A>,
  reject: (envelope: Envelope, mismatch: Mismatch) => void,
): OperatorFunction<Envelope, Envelope<A>> {
  const decodeEnvelope = (envelope: Envelope): Envelope<A> | undefined => {
    const { error } = envelope
    const decoded =
      error === undefined
        ? decode(envelope.msg)
        : { issues: [`error: the reply is an error (${error.code}: ${error.message})`] }
    if ('value' in decoded) return withMessage(envelope, decoded.value)
    reject(envelope, decoded)
    return undefined
  }
  return (source) =>
    source.pipe(
      map(decodeEnvelope),
      filter((envelope) => envelope !== undefined),
    )
}

/** The operator `decodeMessage`. */
import type { OperatorFunction } from 'rxjs'
import { type Sink, emitTo } from '../common/handlers/sink.ts'
import { decodeEnvelopes } from '../common/handlers/decode-envelopes.ts'
import { decodeLazilyWith } from '../common/handlers/decode-with.ts'
import { A_SINK, checkOptions } from '../common/model/check-arguments.ts'
import type { Envelope } from '../common/model/envelope.ts'
import type { AnySchema, OutputOf } from '../common/ports/schema.ts'

const OPTIONS = { optional: { rejected: A_SINK } }

/** An envelope whose message does not match the schema. */
export interface RejectedMessage {
  readonly envelope: Envelope
  /**
   * One line per issue, with its path: `msg.term: expected number, got "a"`. After 20 lines, a
   * final line says how many more issues there are.
   */
  readonly issues: readonly string[]
}

/** Options for `decodeMessage`. */
export interface DecodeMessageOptions {
  /**
   * Receives each envelope whose message does not match. Default: such envelopes are dropped, and
   * `typed` warns of the first.
   */
  readonly rejected?: Sink<RejectedMessage> | undefined
}

/**
 * Keeps the envelopes whose message matches a schema, and replaces each message with its decoded
 * value.
 *
 * ```ts usage
 * node.inbox
 *   .pipe(decodeMessage(Vote, { rejected: ({ issues }) => console.warn(issues) }))
 *   .subscribe(({ pid, msg }) => console.log(pid, msg.term))
 * ```
 *
 * ```marbles
 * # a message that does not match goes to rejected, with its path
 * decodeMessage vote
 * source   -a-b-|
 * a = 2: {"type":"vote","term":1}
 * b = 3: {"type":"vote","term":"a"}
 * ----
 * result   -a---|
 * rejected ---R--
 * R = {"pid":3,"issues":["msg.term: expected number, got \"a\""]}
 * ```
 *
 * Headers are unchanged. An error reply has no message, so it goes to `rejected` undecoded, with
 * its code and message as the issue. Error replies that a `request` is waiting for go to that
 * request instead.
 *
 * A message is also rejected if the schema throws, a decoder does not return an Either, or a type
 * guard does not return a boolean; the stream continues. If a schema turns out to be asynchronous
 * for a message, the message is rejected and the process emits one warning. `rejected` is never
 * completed or errored, so several operators can share it. Completion and errors from the source
 * pass through.
 *
 * @param schema an io-ts codec, or any object with a compatible `decode` method; a synchronous
 *   Standard Schema, such as a zod, valibot or arktype schema; or a type guard, which cannot report
 *   why a message does not match
 * @param options the sink for rejected messages
 */
export function decodeMessage<S extends AnySchema>(
  schema: S,
  options: DecodeMessageOptions = {},
): OperatorFunction<Envelope, Envelope<OutputOf<S>>> {
  const decode = decodeLazilyWith(['decodeMessage', 'schema'], schema)
  checkOptions('decodeMessage', options, OPTIONS)
  const { rejected } = options
  return decodeEnvelopes(decode, (envelope, mismatch) => {
    if (rejected !== undefined) emitTo(rejected, { envelope, issues: mismatch.issues })
  })
}

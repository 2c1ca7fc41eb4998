/** The type of a request definition: its name, its schemas and their decoders. */
import type { Decode } from '../../common/handlers/decode-with.ts'
import { withMethods } from '../../common/model/check-arguments.ts'
import type { AnySchema, OutputOf } from '../../common/ports/schema.ts'

/** The definition of a request: its name, and the schemas for its value and its reply. */
export interface RequestDefinition<
  Request extends AnySchema = AnySchema,
  Reply extends AnySchema = AnySchema,
> {
  readonly name: string
  readonly request: Request
  readonly reply: Reply
  /** Decodes a request's value. */
  readonly decodeRequest: Decode<OutputOf<Request>>
  /** Decodes a reply. */
  readonly decodeReply: Decode<OutputOf<Reply>>
}

/** The argument rule that accepts the result of `defineRequest`. */
export const A_DEFINITION = withMethods(
  'a definition returned by defineRequest',
  'decodeRequest',
  'decodeReply',
)

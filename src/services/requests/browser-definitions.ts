/**
 * The `define…` functions for browsers. They have no runtime imports, and so do not validate their
 * arguments. A server that loads the same definitions does that.
 */
import type * as flow from '../flow/definitions.ts'
import type { Decode } from '../../common/handlers/decode-with.ts'
import type { AnySchema, OutputOf, StandardSchema } from '../../common/ports/schema.ts'
import type * as requests from './define-request.ts'

/** Defines a stream. */
export const defineStream: typeof flow.defineStream = (parts) => ({ ...parts, kind: 'stream' })

/** Defines a topic. */
export const defineTopic: typeof flow.defineTopic = (parts) => ({ ...parts, kind: 'topic' })

/** Defines a kind of presence. */
export const definePresence: typeof flow.definePresence = (parts) => ({
  ...parts,
  kind: 'presence',
})

/** Defines a kind of request. */
export const defineRequest: typeof requests.defineRequest = ({ name, request, reply }) => ({
  name,
  request,
  reply,
  decodeRequest: decoderOf(request),
  decodeReply: decoderOf(reply),
})

function decoderOf<S extends AnySchema>(schema: S): Decode<OutputOf<S>> {
  return (value) => {
    try {
      return (decode(schema, value) ?? { issues: ['msg: does not match the schema'] }) as never
    } catch (error) {
      return { issues: [`msg: the schema threw: ${String(error)}`] }
    }
  }
}

function decode(schema: AnySchema, value: unknown): ReturnType<Decode<unknown>> | undefined {
  // Test for a Standard Schema first: zod also has a `decode` method, and an arktype schema is a
  // function.
  if ('~standard' in schema) {
    const result = (schema as StandardSchema)['~standard'].validate(value)
    if ('then' in result) return { issues: ['msg: the schema threw, or is asynchronous'] }
    const { issues } = result
    return issues ? { issues: issues.map(({ message }) => `msg: ${message}`) } : result
  }
  if (!('decode' in schema)) return schema(value) ? { value } : undefined
  const decoded = schema.decode(value)
  return 'right' in decoded ? { value: decoded.right } : undefined
}

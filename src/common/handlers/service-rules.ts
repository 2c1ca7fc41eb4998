/** Argument validation rules that operators and streams share. */
import type { EnvelopeHeaders } from '../model/envelope.ts'
import { type Rule, anyOf, oneOf, withMethods } from '../model/check-arguments.ts'
import type { OneOf } from '../ports/flow-port.ts'
import { problemOfHeaders } from '../codec/bytes/headers.ts'

/** Returns whether a value is what `oneOf` returns. */
export function isOneOf(value: unknown): value is OneOf {
  return (value as Partial<OneOf> | null | undefined)?.type === 'one-of'
}

/** Accepts the headers that an envelope can carry. */
export const SOME_HEADERS: Rule = {
  expected: 'headers',
  accepts: (value) => problemOfHeaders(value) === undefined,
  advice: (value) => ` (${String(problemOfHeaders(value))})`,
}

const PAUSABLE = withMethods('a node', 'pause')

/** Accepts the values of the `overflow` option. */
export const AN_OVERFLOW: Rule = anyOf(oneOf('drop-oldest', 'drop-newest', 'error'), {
  expected: '{ pause: node }',
  accepts: (value) =>
    typeof value === 'object' &&
    value !== null &&
    'pause' in value &&
    PAUSABLE.accepts(value.pause),
  advice: (value) =>
    Object(value).pause?.inbox === undefined
      ? ''
      : ': this mailbox cannot pause, so pass the node or the channel that it wraps',
})

/**
 * Copies headers without symbol keys and `undefined` values, which is exactly what their validation
 * looks at.
 */
export function plainHeaders(headers: EnvelopeHeaders | undefined): EnvelopeHeaders | undefined {
  if (headers === undefined) return undefined
  return Object.fromEntries(Object.entries(headers).filter(([, text]) => text !== undefined))
}

/** The maximum length of a name, a key or a subject, in UTF-8 bytes. */
export const TEXT_BYTES_MAX = 255

/** Accepts a well-formed string of 1 to 255 bytes, for use as a name or a key. */
export const A_TEXT: Rule = {
  expected: `a string of 1 to ${TEXT_BYTES_MAX} bytes`,
  accepts: (value) =>
    typeof value === 'string' &&
    value !== '' &&
    (value.length * 3 <= TEXT_BYTES_MAX || Buffer.byteLength(value) <= TEXT_BYTES_MAX) &&
    value.isWellFormed(),
}

/** Decodes messages with a schema of any kind. */
import { formatIssues } from '../base/decode-issues.ts'
import { describeValue } from '../base/describe-value.ts'
import { messageOf } from '../base/thrown-text.ts'
import { ClusterError } from '../model/cluster-error.ts'
import { A_FUNCTION, anyOf, checkArgument, withMethods } from '../model/check-arguments.ts'
import type { Rule } from '../model/check-arguments.ts'
import type { AnySchema, DecodeResult, OutputOf, StandardSchema } from '../ports/schema.ts'
import { systemEnvironment } from '../runtime/system.ts'

/** The most issues to list in an error. The rest are only counted. */
const ISSUES_MAX = 20

/** A decoded value, or a list of reasons why the value does not match the schema. */
export type Decoded<A> = { readonly value: A } | { readonly issues: readonly string[] }

/** The result for a value that does not match its schema. */
export type Mismatch = Extract<Decoded<never>, { readonly issues: unknown }>

/** Decodes a value. */
export type Decode<A> = (value: unknown) => Decoded<A>

const A_STANDARD_SCHEMA: Rule = {
  expected: 'a Standard Schema (from zod, valibot, arktype …)',
  accepts: (schema) => standardOf(schema) !== undefined,
}

const A_TYPE_GUARD: Rule = { ...A_FUNCTION, expected: 'a type guard' }

/** Accepts io-ts codecs, Standard Schemas and type guards. */
export const A_SCHEMA: Rule = anyOf(
  withMethods('an io-ts codec', 'decode'),
  A_STANDARD_SCHEMA,
  A_TYPE_GUARD,
)

/**
 * Returns the function that decodes with a schema.
 *
 * @param where the names of the public function and of its schema argument, for error messages
 * @throws ClusterError `INVALID_ARGUMENT` if `schema` is not a schema, or is found to be
 *   asynchronous. A zod schema, or one that is asynchronous only for some values, does not cause
 *   this error. The affected values are rejected instead
 */
export function decodeWith<S extends AnySchema>(
  where: readonly [string, string],
  schema: S,
): Decode<OutputOf<S>> {
  const decode = decodeLazilyWith(where, schema)
  return (value) => {
    const decoded = decode(value)
    return 'value' in decoded ? decoded : { issues: decoded.issues }
  }
}

/** Like `decodeWith`, but the `issues` of a mismatch are a getter, which formats them. */
export function decodeLazilyWith<S extends AnySchema>(
  [name, argument]: readonly [string, string],
  schema: S,
): Decode<OutputOf<S>> {
  checkArgument(name, argument, schema, A_SCHEMA)
  const standard = standardOf(schema)
  const asynchronous =
    `${name}: ${argument}: expected a synchronous schema, got an asynchronous ` +
    `${standard?.vendor} schema: run asynchronous checks afterwards, in mergeMap`
  // Detect an asynchronous schema by validating `undefined`. Skip zod, which also returns a promise
  // when a synchronous check throws, as many do for `undefined`.
  if (standard !== undefined && standard.vendor !== 'zod') {
    if (decodeStandard(standard, undefined) === PROMISED)
      throw new ClusterError('INVALID_ARGUMENT', asynchronous)
  }
  let hasWarned = false
  const warn = (): void => {
    if (!hasWarned) systemEnvironment.warn?.(`a message was rejected: ${asynchronous}`)
    hasWarned = true
  }
  const decode = (value: unknown): Decoded<unknown> => {
    // Test for a Standard Schema first, because zod also has an unrelated `decode` method, and an
    // arktype schema is also a function.
    if (standard !== undefined) return decodeStandard(standard, value, warn)
    return 'decode' in schema ? decodeEither(schema, value) : checkWith(schema as TypeGuard, value)
  }
  return decode as Decode<OutputOf<S>>
}

/**
 * A mismatch that is formatted only when its issues are read. Formatting takes ten times as long as
 * decoding, and is wasted where several schemas each pick their messages from one inbox.
 */
class LazyMismatch implements Mismatch {
  /** Returns what the schema has reported, in the schema's own form. */
  readonly #report: () => unknown
  #issues: readonly string[] | undefined

  constructor(report: () => unknown) {
    this.#report = report
  }

  get issues(): readonly string[] {
    return (this.#issues ??= formatIssues(this.#report(), { root: 'msg', max: ISSUES_MAX }))
  }
}

function mismatch(report: unknown): Mismatch {
  return new LazyMismatch(() => report)
}

type TypeGuard = (value: unknown) => unknown

function decodeEither(
  decoder: { readonly decode: (value: unknown) => DecodeResult<unknown> },
  value: unknown,
): Decoded<unknown> {
  try {
    const decoded: unknown = decoder.decode(value)
    if (!isEither(decoded)) return mismatch('msg: the decoder returned neither Left nor Right')
    return 'right' in decoded ? { value: decoded.right } : mismatch(decoded.left)
  } catch (error) {
    return thrown('decoder', error)
  }
}

function checkWith(guard: TypeGuard, value: unknown): Decoded<unknown> {
  try {
    const result = guard(value)
    if (result === true) return { value }
    if (result === false)
      return new LazyMismatch(() => `msg: failed the type guard, got ${describeValue(value)}`)
    return mismatch('msg: the type guard returned neither true nor false')
  } catch (error) {
    return thrown('type guard', error)
  }
}

const PROMISED: Mismatch = { issues: ['msg: the schema threw, or is asynchronous'] }

/**
 * Validates a value with a Standard Schema.
 * @param onAsynchronous called later, if the schema turns out to be asynchronous
 */
function decodeStandard(
  standard: StandardSchema['~standard'],
  value: unknown,
  onAsynchronous?: () => void,
): Decoded<unknown> {
  let result: ReturnType<typeof standard.validate> | undefined
  try {
    result = standard.validate(value)
  } catch (error) {
    return thrown('schema', error)
  }
  if (typeof result !== 'object' || result === null) {
    return mismatch('msg: the schema returned no result')
  }
  if ('then' in result) {
    result.then(onAsynchronous, () => undefined)
    return PROMISED
  }
  return result.issues ? mismatch(result.issues) : { value: result.value }
}

function thrown(what: string, error: unknown): Decoded<unknown> {
  return mismatch(`msg: the ${what} threw: ${messageOf(error)}`)
}

function standardOf(schema: unknown): StandardSchema['~standard'] | undefined {
  // Accept functions too, because an arktype schema is a function.
  if ((typeof schema !== 'object' && typeof schema !== 'function') || schema === null) return
  const standard = (schema as Partial<StandardSchema>)['~standard']
  return typeof standard?.validate === 'function' ? standard : undefined
}

function isEither(value: unknown): value is DecodeResult<unknown> {
  return typeof value === 'object' && value !== null && ('right' in value || 'left' in value)
}

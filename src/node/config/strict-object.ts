/** An io-ts codec for objects that rejects unknown keys. */
import * as t from 'io-ts'
import { isLeft } from 'fp-ts/lib/Either.js'
import { unknownKeys } from '../../common/base/unknown-keys.ts'

const SECRET_KEYS = new Set(['secretKey', 'secretKeyFile', 'clusterSecret', 'clusterSecretFile'])
const SECRET_MISPLACED =
  'a shared config must not contain a secret: pass it to the node as an option, ' +
  'or set RX_CLUSTER_KEY_FILE or RX_CLUSTER_SECRET_FILE'
const PASSWORD_MISPLACED =
  'unknown key. Keep a password or token in a file or a variable: use nats.user with ' +
  'nats.passwordFile or RX_CLUSTER_NATS_PASSWORD, or else nats.tokenFile or RX_CLUSTER_NATS_TOKEN'

/**
 * The type that a `strictObject` codec decodes to, with required fields `R` and optional fields
 * `O`.
 */
export type StrictObject<R extends t.Props, O extends t.Props> = {
  readonly [K in keyof R]: t.TypeOf<R[K]>
} & { readonly [K in keyof O]?: t.TypeOf<O[K]> }

/**
 * Creates a codec for objects with the given required and optional keys, and no others.
 *
 * The codec reports every problem, not only the first, and treats `undefined` as absent. It decodes
 * to a new object with only the known keys, so a `__proto__` in the input has no effect.
 *
 * @param name describes the object in error messages, after "expected"
 */
export function strictObject<R extends t.Props, O extends t.Props>(
  name: string,
  required: R,
  optional: O,
): t.Type<StrictObject<R, O>, unknown> {
  const fields = new Map<string, t.Mixed>([
    ...Object.entries(required),
    ...Object.entries(optional),
  ])
  const validate = (input: unknown, context: t.Context): t.Validation<StrictObject<R, O>> => {
    if (!isRecord(input)) return t.failure(input, context)
    const errors: t.Errors = []
    const output: Record<string, unknown> = {}
    for (const [key, codec] of fields) {
      const value = Object.hasOwn(input, key) ? input[key] : undefined
      if (value === undefined && !Object.hasOwn(required, key)) continue
      const result = codec.validate(value, t.appendContext(context, key, codec, value))
      if (isLeft(result)) errors.push(...result.left)
      else output[key] = result.right
    }
    errors.push(...unknownKeyErrors(input, [...fields.keys()], context))
    return errors.length > 0 ? t.failures(errors) : t.success(output as StrictObject<R, O>)
  }
  const is = (input: unknown): input is StrictObject<R, O> => !isLeft(validate(input, []))
  return new t.Type<StrictObject<R, O>, unknown>(name, is, validate, t.identity)
}

/** Returns whether a value is an object other than null or an array. */
export function isRecord(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
}

function holdsPassword(key: string, value: unknown): boolean {
  return (
    /^(pass|password|token)$/i.test(key) || (typeof value === 'string' && /\/\/.*@/.test(value))
  )
}

function unknownKeyErrors(
  input: Readonly<Record<string, unknown>>,
  known: readonly string[],
  context: t.Context,
): t.Errors {
  return unknownKeys(input, known).map(({ key, problem }) => ({
    value: undefined,
    context: t.appendContext(context, key, t.never),
    message: SECRET_KEYS.has(key)
      ? SECRET_MISPLACED
      : holdsPassword(key, input[key])
        ? PASSWORD_MISPLACED
        : problem,
  }))
}

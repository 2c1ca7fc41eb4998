/**
 * The io-ts codecs for config fields. Each codec's name appears in error messages, after
 * "expected".
 */
import * as t from 'io-ts'
import { EXPECTED_ENDPOINT, type EndpointUse, endpointError } from '../../common/model/endpoint.ts'
import type { Hardening } from '../../common/model/hardening.ts'
import { isRecord, strictObject } from './strict-object.ts'
import type { Limits, OnRestart, Overflow } from '../../common/model/limits.ts'
import { publicKeyProblems } from '../../common/keys/peer-keys.ts'
import { PID_MAX, type Pid, isPid } from '../../common/model/pid.ts'
import { hostOfServer, webSocketAdvice } from '../../common/model/nats.ts'
import type { TlsConfig } from '../../common/model/tls.ts'
import { isIdentityPattern } from '../../common/keys/certificate-names.ts'

/** The longest delay that a Node.js timer supports: about 24 days. */
const TIMER_MS_MAX = 2 ** 31 - 1
const COUNT_MAX = 2 ** 31 - 1
const GIB = 2 ** 30
/** The upper bound of `maxMessageValues`. An object with four times as many keys would crash V8. */
const MESSAGE_VALUES_MAX = 2 ** 24
const CLUSTER_LENGTH_MAX = 200

/** Creates a codec that accepts a value unchanged if `is` returns true for it. */
export function refinement<A>(name: string, is: (value: unknown) => boolean): t.Type<A, unknown> {
  const guard = (value: unknown): value is A => is(value)
  const validate: t.Validate<unknown, A> = (input, context) =>
    guard(input) ? t.success(input) : t.failure(input, context)
  return new t.Type<A, unknown>(name, guard, validate, t.identity)
}

/** Creates a codec for the integers from `min` to `max`. */
export function integerCodec(min: number, max: number): t.Type<number, unknown> {
  return refinement(`an integer from ${min} to ${max}`, (value) => {
    return typeof value === 'number' && Number.isInteger(value) && value >= min && value <= max
  })
}

/** Creates a codec for endpoints. */
export function endpointCodec(use: EndpointUse): t.Type<string, unknown> {
  const is = (value: unknown): value is string =>
    typeof value === 'string' && endpointError(value, use) === undefined
  return new t.Type<string, unknown>(
    EXPECTED_ENDPOINT,
    is,
    (input, context) => {
      if (typeof input !== 'string') return t.failure(input, context)
      const error = endpointError(input, use)
      if (error === undefined) return t.success(input)
      return t.failure(input, context, `expected ${error.expected}, got ${error.got}`)
    },
    t.identity,
  )
}

export const PidCodec = refinement<Pid>(`an integer from 0 to ${PID_MAX}`, isPid)

/** The codec for each node limit. All limits are optional in a config. */
export const LIMIT_FIELDS = {
  startMsgId: integerCodec(0, Number.MAX_SAFE_INTEGER),
  bufSize: integerCodec(1, COUNT_MAX),
  bufBytes: integerCodec(1, Number.MAX_SAFE_INTEGER),
  overflow: oneOf<Overflow>('drop-newest', 'drop-oldest'),
  windowBytes: integerCodec(1, 4 * GIB - 1),
  maxMessageBytes: integerCodec(1, GIB),
  maxMessageValues: integerCodec(1, MESSAGE_VALUES_MAX),
  maxMessagesPerSecond: integerCodec(1, Number.MAX_SAFE_INTEGER),
  maxBytesPerSecond: integerCodec(1, Number.MAX_SAFE_INTEGER),
  onRestart: oneOf<OnRestart>('dead-letter', 'resend'),
  ttlMs: integerCodec(1, TIMER_MS_MAX),
  peerTimeoutMs: integerCodec(1, TIMER_MS_MAX),
  closeTimeoutMs: integerCodec(0, TIMER_MS_MAX),
  recordEvents: integerCodec(0, COUNT_MAX),
  recordBytes: integerCodec(1, GIB),
  connect: oneOf<'eager' | 'lazy'>('eager', 'lazy'),
  idleMs: integerCodec(1, TIMER_MS_MAX),
  maxStreams: integerCodec(1, COUNT_MAX),
  maxDirectoryEntries: integerCodec(1, COUNT_MAX),
  topicBufBytes: integerCodec(1, Number.MAX_SAFE_INTEGER),
  maxStallMs: integerCodec(0, TIMER_MS_MAX),
  callsAfterStall: oneOf<'send' | 'wait'>('send', 'wait'),
  maxTurnMs: integerCodec(1, TIMER_MS_MAX),
} satisfies Record<keyof Limits, unknown>

/** The names of all limits, including those that have no entry in `DEFAULT_LIMITS`. */
export const LIMIT_KEYS = Object.keys(LIMIT_FIELDS) as readonly (keyof Limits)[]

/** The codec for `insecure`, which allows connections to and from other machines without keys. */
export const INSECURE_FIELD = refinement<boolean>(
  'true or false',
  (value) => typeof value === 'boolean',
)

const HardeningCodec = strictObject(
  'true, false or { maxConnectionsPerAddress: <a positive integer> }',
  { maxConnectionsPerAddress: integerCodec(1, COUNT_MAX) },
  {},
)

/**
 * The codec for `hardened`, which makes a node check and limit incoming connections. It accepts a
 * boolean, or an object with the limits.
 */
export const HARDENED_FIELD = new t.Type<boolean | Hardening, unknown>(
  HardeningCodec.name,
  (value): value is boolean | Hardening => typeof value === 'boolean' || HardeningCodec.is(value),
  (input, context) =>
    typeof input === 'boolean' ? t.success(input) : HardeningCodec.validate(input, context),
  t.identity,
)

/** The codec for a peer's `publicKey`: one key, or a list of keys. */
export const PUBLIC_KEY_FIELD: t.Type<string | readonly string[], unknown> = new t.Type(
  'a public key, or a list of them',
  (value): value is string | readonly string[] => publicKeyProblems(value).length === 0,
  (input, context) => {
    const errors = publicKeyProblems(input).map(({ index, problem }) => ({
      value: undefined,
      context:
        index === undefined
          ? context
          : t.appendContext(context, String(index), t.unknown, undefined),
      message: problem,
    }))
    return errors.length > 0 ? t.failures(errors) : t.success(input as string | readonly string[])
  },
  t.identity,
)

const PEM_PATH = refinement<string>(
  'the path of a PEM file',
  (value) => typeof value === 'string' && value !== '' && !value.includes('-----BEGIN'),
)

/** The codecs for the fields of the `tls` setting, which are all optional. */
export const TLS_FIELDS = {
  caFile: PEM_PATH,
  certFile: PEM_PATH,
  keyFile: PEM_PATH,
  identity: refinement<TlsConfig['identity']>(
    'a name with one {pid} or {ordinal} placeholder, or an object that maps names to pids',
    (value) =>
      typeof value === 'string'
        ? isIdentityPattern(value)
        : isRecord(value) && Object.keys(value).length > 0 && Object.values(value).every(isPid),
  ),
}

/**
 * Like `refinement`, but its error never quotes the invalid value, which may contain a password.
 */
function discreet<A>(
  name: string,
  is: (value: unknown) => boolean,
  explain?: (value: unknown) => string | undefined,
): t.Type<A, unknown> {
  const { is: guard } = refinement<A>(name, is)
  const validate: t.Validate<unknown, A> = (input, context) =>
    guard(input)
      ? t.success(input)
      : t.failure(undefined, context, explain?.(input) ?? `expected ${name}`)
  return new t.Type<A, unknown>(name, guard, validate, t.identity)
}

const NATS_SERVERS = discreet<readonly string[]>(
  'a list of addresses such as ["tls://nats-1:4222"], without a user or password, and with no final slash',
  (value) =>
    Array.isArray(value) &&
    value.length > 0 &&
    [...(value as unknown[])].every(
      (one) => typeof one === 'string' && hostOfServer(one) !== undefined,
    ),
  (value) => [value].flat().map(webSocketAdvice).find(Boolean),
)

const NATS_PATH = discreet<string>('the path of a file', PEM_PATH.is)
const NATS_OBJECT = 'an object { servers, user?, passwordFile?, credsFile?, caFile?, … }'
const NatsCodec = discreet<unknown>(NATS_OBJECT, isRecord).pipe(
  strictObject(
    NATS_OBJECT,
    {},
    {
      servers: NATS_SERVERS,
      user: refinement<string>('a name', (value) => typeof value === 'string' && value !== ''),
      passwordFile: NATS_PATH,
      credsFile: NATS_PATH,
      tokenFile: NATS_PATH,
      caFile: NATS_PATH,
      certFile: NATS_PATH,
      keyFile: NATS_PATH,
    },
  ),
  NATS_OBJECT,
)

/** The fields that all three config formats share. */
export const COMMON_FIELDS = {
  ...LIMIT_FIELDS,
  $schema: refinement<string>('a string', (value) => typeof value === 'string'),
  cluster: refinement<string>(
    `a name of 1 to ${CLUSTER_LENGTH_MAX} characters`,
    (value) =>
      typeof value === 'string' && /^\P{C}+$/u.test(value) && value.length <= CLUSTER_LENGTH_MAX,
  ),
  insecure: INSECURE_FIELD,
  hardened: HARDENED_FIELD,
  tls: strictObject('an object { caFile, certFile, keyFile, identity? }', {}, TLS_FIELDS),
  nats: NatsCodec,
}

function oneOf<A extends string>(...words: readonly A[]): t.Type<A, unknown> {
  const name = words.map((word) => JSON.stringify(word)).join(' or ')
  return refinement(name, (value) => words.some((word) => word === value))
}

/** Validates the arguments of a write, and turns them into a command. */
import {
  AN_OBJECT,
  A_STRING,
  type Rule,
  checkArgument,
  integerFrom,
  invalidArgument,
  numberFrom,
} from '../../../../common/model/check-arguments.ts'
import type { Condition, Lease, Transaction, TransactionWrite } from '../store.ts'
import type {
  LeaseId,
  StoreCommand,
  StoreCondition,
  StoreWrite,
} from '../../state/store-command.ts'
import type { ClientSetup } from '../client-options.ts'
import { DEPTH_MAX } from '../../../../common/codec/limits.ts'
import { INTERNAL } from '../../state/store-record.ts'
import { closestName } from '../../../../common/base/closest-name.ts'
import { decodeValue } from '../../state/stored-value.ts'
import { type Fields, isObject } from '../../../../common/base/fields.ts'
import { messageOf } from '../../../../common/base/thrown-text.ts'
import { messagePack } from '../../../../common/codec/message-pack.ts'

/** Maximum length of a key, in UTF-8 bytes. */
export const KEY_BYTES_MAX = 1_024
/** Maximum total number of conditions and writes per transaction. */
export const WRITES_MAX = 100
/**
 * If the written values count at most this much towards `maxMessageValues`, their decoded command
 * stays within the default limit.
 */
const SURELY_SIMPLE = 64_000
const A_REVISION = integerFrom({ min: 0 })
/** The validation rule for a key's `ttlMs`. */
export const A_TTL = numberFrom({ min: 1, max: Number.MAX_SAFE_INTEGER })
const AN_ARRAY: Rule = { expected: 'an array', accepts: Array.isArray }
const A_LEASE: Rule = {
  ...integerFrom({ min: 0 }),
  expected: 'a value emitted by lease() or lock()',
}

/** Patterns of unsupported option names that would change a write's meaning, each with advice. */
const MISTAKES: readonly (readonly [RegExp, string])[] = [
  [
    /^(ttl|expir|lease|maxAge|ephemeral|[ep]x$)/i,
    'to make a key expire, put it with ttlMs or a lease',
  ],
  [
    /^(if|when|where|unless|only|cond|compare|check|expect|prev|rev(ision)?$|exists|overwrite|[nx]x$)/i,
    'for a conditional write, use cas or transact({ if: [{ key, ifRevision }], then })',
  ],
  [/^(otherwise|or$|orElse|failure)/i, 'in transact, this branch is named "else"'],
]
/** `MISTAKES` plus the names that ask for a range of keys, for all calls except `deletePrefix`. */
const KEY_MISTAKES: typeof MISTAKES = [
  ...MISTAKES,
  [/^(prefix|recurs|range)/i, 'a write affects only one key: see deletePrefix'],
]

/** The fields of an entry, and of a change that puts one. */
const ENTRY_FIELDS = new Set([
  'type',
  'key',
  'value',
  'created',
  'revision',
  'lease',
  'bytes',
  'hasMore',
])

const codec = messagePack()

/** A write whose `ttlMs` has yet to be replaced by a lease. */
export type TimedWrite = StoreWrite & { readonly ttlMs?: number }

/** A transaction whose writes may still have a `ttlMs` instead of a lease. */
export interface WriteCommand extends Extract<StoreCommand, { readonly type: 'transact' }> {
  readonly then: readonly TimedWrite[]
  readonly else: readonly TimedWrite[]
}

/** An encoded write, and how much its value counts towards `maxMessageValues`. */
interface CheckedWrite {
  readonly write: TimedWrite
  readonly count: number
}

/** The encoded form of each write that `preparePut` has returned. */
const PREPARED = new WeakMap<TransactionWrite, CheckedWrite>()
/** Marks such a write, and its copies. A copy is unchecked, and has its view's prefix already. */
const IS_PREPARED = Symbol('prepared')

/** The settings needed to build a command. */
export interface WriteSetup extends Pick<ClientSetup, 'maxValueBytes' | 'decode'> {
  /** Prepended to every key. */
  readonly prefix: string
}

/**
 * Builds the command for a transaction, and copies its values.
 *
 * @param version the group's store version, as far as it is known
 * @throws ClusterError `INVALID_ARGUMENT`
 */
export function writeCommand(
  call: string,
  transaction: Transaction,
  setup: WriteSetup,
  version: number,
): WriteCommand {
  checkWriteOptions(call, 'transaction', transaction, ['if', 'then', 'else'])
  const { if: conditions = [], then, else: otherwise = [] } = transaction
  checkArgument(call, 'if', conditions, AN_ARRAY)
  checkArgument(call, 'then', then, AN_ARRAY)
  checkArgument(call, 'else', otherwise, AN_ARRAY)
  if (then.length + otherwise.length + conditions.length > WRITES_MAX) {
    throw invalidArgument(call, [`expected at most ${WRITES_MAX} conditions and writes in total`])
  }
  let values = 0
  const conditionOf = (condition: Condition): StoreCondition => {
    checkWriteOptions(call, 'condition', condition, ['key', 'ifRevision'])
    checkArgument(call, 'ifRevision', condition.ifRevision, A_REVISION)
    return { key: fullKey(call, setup.prefix, condition.key), revision: condition.ifRevision }
  }
  const writeOf = (write: TransactionWrite): TimedWrite => {
    const checked = PREPARED.get(write) ?? checkedWrite(call, write, setup)
    values += checked.count
    return checked.write
  }
  const command = {
    type: 'transact',
    if: conditions.map(conditionOf),
    then: then.map(writeOf),
    else: otherwise.map(writeOf),
  } as const
  // Send a very complex command in decoded form even from version 2 on. That form is what
  // enforces `maxMessageValues` on the written values.
  if (version >= 2 && values <= SURELY_SIMPLE) return command
  return { ...command, then: command.then.map(decoded), else: command.else.map(decoded) }
}

/**
 * Checks and encodes a write now, for a later transaction of any view.
 *
 * @throws ClusterError `INVALID_ARGUMENT`
 */
export function prepareWrite(
  write: Extract<TransactionWrite, { readonly put: string }>,
  setup: WriteSetup,
): TransactionWrite<never> {
  const checked = checkedWrite('preparePut', write, setup)
  const put = checked.write.key
  const prepared = Object.freeze({
    ...write,
    put,
    value: write.value as never,
    [IS_PREPARED]: true,
  })
  PREPARED.set(prepared, checked)
  return prepared
}

function checkedWrite(call: string, write: TransactionWrite, setup: WriteSetup): CheckedWrite {
  checkWriteOptions(call, 'write', write, ['put', 'value', 'lease', 'ttlMs', 'delete'])
  if (IS_PREPARED in write) {
    throw invalidArgument(call, ['write: expected the result of preparePut, got a copy of it'])
  }
  if ('delete' in write) {
    if ('put' in write && write.put !== undefined) {
      throw invalidArgument(call, ['write: expected put or delete, got both'])
    }
    checkWriteOptions(call, 'write', write, ['delete'])
    return { write: { type: 'delete', key: fullKey(call, setup.prefix, write.delete) }, count: 0 }
  }
  if (!('put' in write)) {
    throw invalidArgument(call, ['write: expected { put: key, value } or { delete: key }'])
  }
  const key = fullKey(call, setup.prefix, write.put)
  const lease = leaseOf(call, write.lease)
  const { data, count } = encodeWritten(call, write.value, setup)
  const put = { type: 'put', key, data, bytes: data.length } as const
  const { ttlMs } = write
  if (ttlMs === undefined) {
    return { write: lease === undefined ? put : Object.assign(put, { lease }), count }
  }
  checkArgument(call, 'ttlMs', ttlMs, A_TTL)
  if (lease !== undefined) throw invalidArgument(call, ['expected ttlMs or lease, got both'])
  return { write: Object.assign(put, { ttlMs }), count }
}

/** Throws for an unknown option, because a write must not go ahead without what it asks for. */
export function checkWriteOptions(
  call: string,
  what: string,
  options: unknown,
  known: readonly string[],
): void {
  checkArgument(call, what, options, AN_OBJECT)
  const fields = options as Fields
  for (const name in fields) {
    if (known.includes(name) || fields[name] === undefined) continue
    if (isPassedAlong(name, fields, known)) continue
    const mistakes = call === 'deletePrefix' ? MISTAKES : KEY_MISTAKES
    const closest = closestName(name, known)
    const advice =
      mistakes.find(([pattern]) => pattern.test(name))?.[1] ??
      (closest && `did you mean ${closest}?`)
    // Do not quote the option's value, because it may be the data that the caller wants to store.
    throw invalidArgument(call, [`${name}: unknown option${advice ? ` (${advice})` : ''}`])
  }
}

/**
 * Returns whether a field belongs to a whole lock that is passed for its lease, or to a whole entry
 * or change that is spread into a condition. On its own, such a field asks for something else.
 */
function isPassedAlong(name: string, fields: Fields, known: readonly string[]): boolean {
  if (name === 'token') return 'lease' in fields && known.includes('lease')
  const isEntry = 'key' in fields && 'created' in fields && 'revision' in fields
  return isEntry && known.includes('ifRevision') && ENTRY_FIELDS.has(name)
}

/**
 * Validates the options of `update`, and returns `ttlMs`. Ignores a number, which is the index that
 * `map` passes as a further argument.
 */
export function updateTtlOf(options: unknown): number | undefined {
  if (!isObject(options)) return undefined
  checkWriteOptions('update', 'options', options, ['ttlMs'])
  const { ttlMs } = options
  if (ttlMs !== undefined) checkArgument('update', 'ttlMs', ttlMs, A_TTL)
  return ttlMs as number | undefined
}

/** Validates a key, and prepends the view's prefix. @throws ClusterError `INVALID_ARGUMENT` */
export function fullKey(call: string, prefix: string, key: string): string {
  const full = fullPrefix(call, prefix, key, 'key')
  const bytes = Buffer.byteLength(full)
  if (bytes >= 1 && bytes <= KEY_BYTES_MAX) return full
  throw invalidArgument(call, [`key: expected 1 to ${KEY_BYTES_MAX} bytes, got ${bytes}`])
}

/** Like `fullKey`, but without the length check. */
export function fullPrefix(call: string, prefix: string, key: string, name = 'prefix'): string {
  checkArgument(call, name, key, A_STRING)
  const full = prefix + key
  if (!full.startsWith(INTERNAL)) return full
  throw invalidArgument(call, [`${name}: must not start with \\0`])
}

/** Replaces the `msg` that starts an issue from the encoder or a schema with `value`. */
export function ofValue(issue: string): string {
  return issue.replace(/^msg/, 'value')
}

function leaseOf(call: string, lease: Lease | LeaseId | undefined): LeaseId | undefined {
  if (lease === undefined) return undefined
  const id = (lease as Lease | null)?.lease ?? lease
  checkArgument(call, 'lease', id, A_LEASE)
  return id as LeaseId
}

/** Encodes a value within the limits of a store. @throws ClusterError `INVALID_ARGUMENT` */
export function encodeWritten(
  call: string,
  value: unknown,
  { maxValueBytes, decode }: Pick<WriteSetup, 'maxValueBytes' | 'decode'>,
): { readonly data: Uint8Array; readonly count: number } {
  const checked = decode?.(value)
  if (checked !== undefined && 'issues' in checked) {
    throw invalidArgument(call, checked.issues.map(ofValue))
  }
  let encoded: ReturnType<typeof codec.encode>
  try {
    // Wrap the value in three arrays, to check it at the depth that it has in a decoded command.
    // Each array adds one byte, which is cut off below.
    encoded = codec.encode([[[value]]], 0)
  } catch (error) {
    const problem = messageOf(error)
      .replace('[0][0][0]', '')
      .replace(`more than ${DEPTH_MAX} levels`, `more than ${DEPTH_MAX - 3} levels`)
    throw invalidArgument(call, [ofValue(problem)])
  }
  const data = encoded.memory.subarray(encoded.start + 3, encoded.end)
  if (data.length <= maxValueBytes) return { data, count: encoded.values }
  throw invalidArgument(call, [`value: expected up to ${maxValueBytes} bytes, got ${data.length}`])
}

function decoded(write: TimedWrite): TimedWrite {
  if (write.type === 'delete') return write
  const { data, ...put } = write
  return { ...put, value: decodeValue(data as Uint8Array) }
}

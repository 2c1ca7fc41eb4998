/**
 * A record is one change to one key. An existing key's latest record also serves as its current
 * entry.
 */
import type { LeaseId, Revision, StoreChange, StoreEntry } from './store-command.ts'
import { type StoredValue, decodeValue, encodeValue, storedBytes } from './stored-value.ts'
import { hashNumber, hashSequence } from './digest.ts'

/** The prefix of the store's internal keys. User keys cannot start with it. */
export const INTERNAL = '\0'

/** A virtual key whose value is the number of entries. */
export const COUNT_KEY = `${INTERNAL}count`

/** A virtual key whose value is the store's `StoreUsage`. Members of 0.16.0 do not have it. */
export const USAGE_KEY = `${INTERNAL}usage`

/**
 * Followed by a lease's id, a virtual key whose value is the result of `Leases.remainingMs`.
 * Members of 0.16.0 do not have it.
 */
export const REMAINING_KEY = `${INTERNAL}remaining/`

/**
 * Returns the internal key of a lock. Its value is the holder's lease, and its revision is the
 * fencing token.
 */
export function lockKey(name: string): string {
  return `${INTERNAL}lock/${name}`
}

/**
 * One change to one key. It is immutable, so the table, history, listings and snapshots can share
 * it.
 */
export class StoreRecord {
  readonly key: string
  /** Undefined for a deletion. */
  readonly value: StoredValue | undefined
  readonly revision: Revision
  /** The revision of the first change that the same command made, or 0 if unknown. */
  readonly begin: Revision
  readonly created: Revision
  /** The size that counts towards `maxStoreBytes`. */
  readonly bytes: number
  readonly lease: LeaseId | undefined
  #hash = 0

  constructor(
    key: string,
    revision: Revision,
    begin: Revision,
    value?: StoredValue,
    created: Revision = 0,
    bytes: number = key.length,
    lease?: LeaseId,
  ) {
    this.key = key
    this.value = value
    this.revision = revision
    this.begin = begin
    this.created = created
    this.bytes = bytes
    this.lease = lease
  }

  /** A hash of all fields except `begin`, which some snapshots lack. */
  get hash(): number {
    if (this.#hash !== 0) return this.#hash
    const content = hashSequence(hashSequence(this.bytes, this.key), this.value ?? '')
    const place = hashNumber(hashNumber(content, this.revision), this.created)
    return (this.#hash = hashNumber(place, this.lease ?? 0))
  }
}

/** Converts a record to a public entry. The record must not be a deletion. */
export function entryOf<Value>(record: StoreRecord, value: Value, key: string): StoreEntry<Value> {
  const { created, revision, bytes, lease } = record
  return lease === undefined
    ? { key, value, created, revision, bytes }
    : { key, value, created, revision, bytes, lease }
}

/** Converts a record to an entry in the format of store version 1, with a decoded value. */
export function plainEntry(record: StoreRecord): StoreEntry {
  return entryOf(record, decodeValue(record.value as StoredValue), record.key)
}

/** Converts a record to a change in the format of store version 1, with a decoded value. */
export function plainChange(record: StoreRecord): StoreChange {
  const { key, value, revision } = record
  if (value === undefined) return { type: 'delete', key, revision }
  return { type: 'put', ...plainEntry(record) }
}

/** The inverse of `plainEntry` and `plainChange`. */
export function recordOf(plain: StoreEntry | StoreChange, begin: Revision = 0): StoreRecord {
  if (!('created' in plain)) return new StoreRecord(plain.key, plain.revision, begin)
  const { key, value, created, revision, bytes, lease } = plain
  return new StoreRecord(key, revision, begin, encodeValue(value), created, bytes, lease)
}

/**
 * Records as sent in packed replies, and as saved from store version 2 on: the keys, six numbers
 * per key, and the concatenated values.
 */
export type PackedRecords = readonly [
  keys: readonly string[],
  numbers: readonly number[],
  values: Uint8Array,
]

/** Packs records without decoding their values. */
export function packRecords(records: readonly StoreRecord[]): PackedRecords {
  const values = Buffer.allocUnsafe(records.reduce((sum, { value = '' }) => sum + value.length, 0))
  const numbers: number[] = []
  let offset = 0
  for (const { value = '', revision, begin, created, bytes, lease = 0 } of records) {
    numbers.push(value.length, revision, revision - begin, revision - created, bytes, lease)
    if (typeof value === 'string') values.write(value, offset, 'latin1')
    else values.set(value, offset)
    offset += value.length
  }
  return [records.map(({ key }) => key), numbers, values]
}

/**
 * The inverse of `packRecords`.
 *
 * @param keep turns a range of bytes into a stored value; the default copies the bytes
 */
export function unpackRecords(
  [keys, numbers, values]: PackedRecords,
  keep: (values: Uint8Array, start: number, end: number) => StoredValue = storedBytes,
): StoreRecord[] {
  let at = 0
  let offset = 0
  const next = (): number => numbers[at++] as number
  return keys.map((key) => {
    const length = next()
    const value = length === 0 ? undefined : keep(values, offset, (offset += length))
    const revision = next()
    const begin = revision - next()
    const created = revision - next()
    return new StoreRecord(key, revision, begin, value, created, next(), next() || undefined)
  })
}

/** One change of one key. A key's latest record is its entry. */
import type { LeaseId, Revision, StoreChange, StoreEntry } from './store-command.ts'
import { type StoredValue, decodeValue, encodeValue, storedBytes } from './stored-value.ts'
import { hashNumber, hashSequence } from './digest.ts'

/** The store's own keys start with this. Users' keys do not. */
export const INTERNAL = '\0'

/** Reading this key gives the number of entries. It is not stored, and older members lack it. */
export const COUNT_KEY = `${INTERNAL}count`

/** Returns the key whose value is the lease that holds a lock. Its revision is the token. */
export function lockKey(name: string): string {
  return `${INTERNAL}lock/${name}`
}

/** Immutable, so that entries, history, pins and snapshots can share it. */
export class StoreRecord {
  readonly key: string
  /** Undefined for a deletion. */
  readonly value: StoredValue | undefined
  readonly revision: Revision
  /** The first revision of the same command; 0 if unknown. */
  readonly begin: Revision
  readonly created: Revision
  /** What counts towards `maxStoreBytes`. */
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

  /** Covers everything but `begin`, which not every snapshot has. */
  get hash(): number {
    if (this.#hash !== 0) return this.#hash
    const content = hashSequence(hashSequence(this.bytes, this.key), this.value ?? '')
    const place = hashNumber(hashNumber(content, this.revision), this.created)
    return (this.#hash = hashNumber(place, this.lease ?? 0))
  }
}

/** Returns the entry of a record that is no deletion. */
export function entryOf<Value>(record: StoreRecord, value: Value, key: string): StoreEntry<Value> {
  const { created, revision, bytes, lease } = record
  return lease === undefined
    ? { key, value, created, revision, bytes }
    : { key, value, created, revision, bytes, lease }
}

/** Returns an entry as version 1 saves and sends it. */
export function plainEntry(record: StoreRecord): StoreEntry {
  return entryOf(record, decodeValue(record.value as StoredValue), record.key)
}

/** Returns a change as version 1 saves and sends it. */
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

/** Records as version 2 saves and sends them: six numbers per key, and all values in a row. */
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
 * @param keep returns a value from its bytes; the default copies them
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

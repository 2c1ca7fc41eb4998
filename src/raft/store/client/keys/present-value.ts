/** Reads a key for an update, so that writing the value back neither loses nor distorts a part. */
import { inspect } from 'node:util'
import type { Decode } from '../../../../common/handlers/decode-with.ts'
import { copyData } from '../../../replication/state/copy-data.ts'
import type { StoreRecord } from '../../state/store-record.ts'
import { decodeValue } from '../../state/stored-value.ts'
import { type KeySetup, decodedEntry } from './key-steps.ts'
import { withUnknownFields } from './unknown-fields.ts'
import { ABSENT, type Difference, type Path, differencesOf } from './value-differences.ts'

const TWICE = 'the schema has converted this part, and would convert it again at the next read'

/** What an update starts from. */
export interface PresentValue {
  /** The value as the schema has decoded it, with the fields that the schema does not know. */
  readonly value: unknown
  /** The setup for the write. It refuses a part that the next read would convert a second time. */
  readonly setup: KeySetup
}

/** @throws ClusterError `VALUE_INVALID` */
export function presentValue(setup: KeySetup, record: StoreRecord | undefined): PresentValue {
  // Omit `rejected`, so that an invalid value throws and is not overwritten as if absent.
  const decoded = decodedEntry(setup, record, undefined)?.value
  const { decode } = setup
  if (record?.value === undefined || decode === undefined) return { value: decoded, setup }
  const stored = decodeValue(record.value)
  const differences = differencesOf(stored, decoded)
  if (differences.length === 0) return { value: decoded, setup }
  const conversions = differences.filter(({ after }) => after !== ABSENT)
  return {
    value: withUnknownFields(stored, decoded, decode),
    setup: { ...setup, decode: refusingConverted(decode, conversions) },
  }
}

/** Returns a decoder that refuses a value that still has the results of these conversions. */
function refusingConverted(
  decode: Decode<unknown>,
  conversions: readonly Difference[],
): Decode<unknown> {
  const inputs = new Set(conversions.map(({ path, before }) => partId(path, before)))
  const outputs = new Set(conversions.map(({ path, after }) => partId(path, after)))
  return (written) => {
    // Decode a copy, because a schema may remove the unknown fields from what it is given.
    const again = decode(copyData(written))
    if ('issues' in again || conversions.length === 0) return again
    const changes = differencesOf(written, again.value).map(({ path, before }) => {
      return { path, field: fieldOf(path), id: partId(path, before) }
    })
    // Count for each field, because one item's encoded form may equal another's decoded form.
    const surplus = new Map<string, number>()
    for (const { field, id } of changes) {
      const count = Number(outputs.has(id)) - Number(inputs.has(id))
      surplus.set(field, (surplus.get(field) ?? 0) + count)
    }
    const twice = changes.find(({ field, id }) => (surplus.get(field) ?? 0) > 0 && outputs.has(id))
    if (twice === undefined) return again
    return {
      issues: [
        `${['value', ...twice.path].join('.')}: ${TWICE}: return its stored form, or use put`,
      ],
    }
  }
}

/** Identifies a part by its field and its content. */
function partId(path: Path, part: unknown): string {
  return `${fieldOf(path)} ${inspect(part, { maxStringLength: null })}`
}

/** Returns a path without its indexes, because an update may move the items of an array. */
function fieldOf(path: Path): string {
  return path.filter((key) => typeof key === 'string').join()
}

/** Reads a key for an update, so that writing the value back neither loses nor distorts a part. */
import type { Decode } from '../../../../common/handlers/decode-with.ts'
import { copyData } from '../../../replication/state/copy-data.ts'
import type { StoreRecord } from '../../state/store-record.ts'
import { decodeValue } from '../../state/stored-value.ts'
import { type KeySetup, decodedEntry } from './key-steps.ts'
import { withUnknownFields } from './unknown-fields.ts'
import { hasPart, unreadPartsOf } from './unread-parts.ts'
import {
  ABSENT,
  type Difference,
  type Path,
  differencesOf,
  fieldOf,
  partId,
} from './value-differences.ts'

const TWICE =
  'the schema has converted this part, and would convert it again at the next read: return its ' +
  'stored form, or use put'
const UNREAD =
  'the schema has replaced or filtered out data that it does not understand, which the update ' +
  'would erase: extend the schema, or use put'

/** What an update starts from. */
export interface PresentValue {
  /** The value as the schema has decoded it, with the fields that the schema does not know. */
  readonly value: unknown
  /** The setup for the write. It refuses a value that would lose or distort a stored part. */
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
  const unread = unreadPartsOf(stored, decoded, differences, decode)
  const refusing = refusingUnread(refusingConverted(decode, conversions), unread)
  return {
    value: withUnknownFields(stored, decoded, decode),
    setup: { ...setup, decode: refusing },
  }
}

/** Returns a decoder that refuses a value that still has the fallback or array of such a part. */
function refusingUnread(decode: Decode<unknown>, unread: readonly Difference[]): Decode<unknown> {
  return (written) => {
    const again = decode(written)
    const lost =
      'value' in again && unread.find(({ path, after }) => hasPart(again.value, path, after))
    return lost ? refusal(lost.path, UNREAD) : again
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
    return twice === undefined ? again : refusal(twice.path, TWICE)
  }
}

function refusal(path: Path, reason: string): ReturnType<Decode<unknown>> {
  return { issues: [`${['value', ...path].join('.')}: ${reason}`] }
}

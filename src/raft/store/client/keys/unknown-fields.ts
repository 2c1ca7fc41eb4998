/**
 * Puts the fields that a schema does not know back into the value that it has decoded, so that an
 * update does not erase what a newer release has stored.
 *
 * A schema also drops the fields that it reads, as when it renames one. Such a field must stay out,
 * or its old value could override the update at the next read. A dropped field therefore counts as
 * unknown only if the schema decodes the value alike without it, and with another value in it.
 */
import { isPlainObject } from '../../../../common/base/built-ins.ts'
import type { Decode } from '../../../../common/handlers/decode-with.ts'
import { originsOf } from './item-origins.ts'
import { ABSENT, differencesOf } from './value-differences.ts'

/**
 * How many names are tested one by one. A schema that reads a dropped field and drops more than
 * these is filtering a record.
 */
const NAMES_MAX = 100

/** A field of an object in the stored value. */
interface Field {
  readonly owner: object
  readonly name: string
}

/** Returns the decoded value with the stored value's unknown fields. It modifies neither. */
export function withUnknownFields(
  stored: unknown,
  decoded: unknown,
  decode: Decode<unknown>,
): unknown {
  const dropped: Field[] = []
  const whole = merged(stored, decoded, (field) => dropped.push(field) > 0)
  if (dropped.length === 0) return decoded
  const changesWith = (fields: readonly Field[], replacement: unknown): string[] => {
    const result = decode(replaced(stored, byOwner(fields), replacement))
    const value = 'value' in result ? result.value : ABSENT
    return differencesOf(decoded, value).map(({ path }) => path.join())
  }
  const areUnknown = (fields: readonly Field[]): boolean => {
    const changes = [ABSENT, { isProbe: true }].flatMap((one) => changesWith(fields, one))
    // Ignore the parts that differ at every decoding, such as a default that is the current time.
    const varying = new Set(changes.length === 0 ? [] : changesWith([], ABSENT))
    return changes.every((path) => varying.has(path))
  }
  if (areUnknown(dropped)) return whole
  const names = [...new Set(dropped.map(({ name }) => name))].slice(0, NAMES_MAX)
  const groups = names.map((one) => dropped.filter(({ name }) => name === one))
  const unknown = byOwner(groups.filter(areUnknown).flat())
  return merged(stored, decoded, ({ owner, name }) => unknown.get(owner)?.has(name) === true)
}

/** Copies the decoded value, and adds each dropped field that `isKept` accepts. */
function merged(stored: unknown, decoded: unknown, isKept: (field: Field) => boolean): unknown {
  if (Array.isArray(stored) && Array.isArray(decoded)) {
    const origins = originsOf(stored, decoded)
    return decoded.map((item, at) => merged(origins[at], item, isKept))
  }
  if (!isPlainObject(stored) || !isPlainObject(decoded)) return decoded
  const dropped = Object.entries(stored).filter(
    ([name]) => !Object.hasOwn(decoded, name) && isKept({ owner: stored, name }),
  )
  const parts = Object.entries(decoded).map(([name, part]) => [
    name,
    merged(stored[name], part, isKept),
  ])
  return Object.fromEntries([...parts, ...dropped])
}

/** Copies a stored value, and replaces some fields, or removes them if `replacement` is `ABSENT`. */
function replaced(
  value: unknown,
  fields: ReadonlyMap<object, ReadonlySet<string>>,
  replacement: unknown,
): unknown {
  if (Array.isArray(value)) return value.map((item) => replaced(item, fields, replacement))
  if (!isPlainObject(value)) return value
  const names = fields.get(value)
  const entries = Object.entries(value).map(([name, part]) => [
    name,
    names?.has(name) ? replacement : replaced(part, fields, replacement),
  ])
  return Object.fromEntries(entries.filter(([, part]) => part !== ABSENT))
}

function byOwner(fields: readonly Field[]): Map<object, Set<string>> {
  const names = new Map<object, Set<string>>()
  for (const { owner, name } of fields) names.set(owner, (names.get(owner) ?? new Set()).add(name))
  return names
}

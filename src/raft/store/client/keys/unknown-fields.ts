/**
 * Puts the fields that a schema does not know back into the value that it has decoded, so that an
 * update does not erase what a newer release has stored.
 *
 * A schema also drops the fields that it reads, as when it renames one. Such a field must stay out,
 * or its old value could override the update at the next read. A dropped field therefore counts as
 * unknown only if the schema decodes the value alike without it.
 */
import { isPlainObject } from '../../../../common/base/built-ins.ts'
import type { Decode } from '../../../../common/handlers/decode-with.ts'
import { ABSENT, type Difference, differencesOf } from './value-differences.ts'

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
  const changesWithout = (fields: readonly Field[]): string[] => {
    const result = decode(without(stored, byOwner(fields)))
    const value = 'value' in result ? result.value : ABSENT
    return differencesOf(decoded, value).map(({ path }) => path.join())
  }
  const areUnknown = (fields: readonly Field[]): boolean => {
    const changes = changesWithout(fields)
    // Ignore the parts that differ at every decoding, such as a default that is the current time.
    const varying = new Set(changes.length === 0 ? [] : changesWithout([]))
    return changes.every((path) => varying.has(path))
  }
  if (areUnknown(dropped)) return whole
  const names = [...new Set(dropped.map(({ name }) => name))]
  const groups = names.map((one) => dropped.filter(({ name }) => name === one))
  const unknown = byOwner(groups.filter(areUnknown).flat())
  return merged(stored, decoded, ({ owner, name }) => unknown.get(owner)?.has(name) === true)
}

/** Copies the decoded value, and adds each dropped field that `isKept` accepts. */
function merged(stored: unknown, decoded: unknown, isKept: (field: Field) => boolean): unknown {
  if (Array.isArray(stored) && Array.isArray(decoded)) {
    const left: unknown[] = [...stored]
    return decoded.map((item) => merged(takeOrigin(left, item), item, isKept))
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

/**
 * Removes and returns the stored item from which a decoded item comes. That is the first of the
 * most similar items, because a schema may sort or filter an array.
 */
function takeOrigin(items: unknown[], item: unknown): unknown {
  if (typeof item !== 'object') return undefined
  // A part that has another type was converted, which does not tell the items apart.
  const isOther = ({ before, after }: Difference): boolean => typeof before === typeof after
  let [best, fewest] = [0, Infinity]
  for (let at = 0; at < items.length && fewest > 0; at++) {
    if (typeof items[at] !== 'object') continue
    const count = differencesOf(items[at], item).filter(isOther).length
    if (count < fewest) [best, fewest] = [at, count]
  }
  return items.splice(best, 1)[0]
}

/** Copies a stored value without some fields. A schema may modify what it is given. */
function without(value: unknown, fields: ReadonlyMap<object, ReadonlySet<string>>): unknown {
  if (Array.isArray(value)) return value.map((item) => without(item, fields))
  if (!isPlainObject(value)) return value
  const kept = Object.entries(value).filter(([name]) => fields.get(value)?.has(name) !== true)
  return Object.fromEntries(kept.map(([name, part]) => [name, without(part, fields)]))
}

function byOwner(fields: readonly Field[]): Map<object, Set<string>> {
  const names = new Map<object, Set<string>>()
  for (const { owner, name } of fields) names.set(owner, (names.get(owner) ?? new Set()).add(name))
  return names
}

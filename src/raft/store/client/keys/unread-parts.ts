/**
 * Finds the stored parts that a schema tolerates without understanding them: it replaces them with a
 * fallback, or filters them out of an array. Unlike an unknown field, such a part would break the
 * type that an update's function expects. The function never sees it, so its write must be refused.
 */
import { isDeepStrictEqual } from 'node:util'
import { isPlainObject } from '../../../../common/base/built-ins.ts'
import type { Fields } from '../../../../common/base/fields.ts'
import type { Decode } from '../../../../common/handlers/decode-with.ts'
import {
  ABSENT,
  type Difference,
  type Path,
  differencesOf,
  fieldOf,
  partId,
} from './value-differences.ts'

/** Values that no schema understands. One is falsy, so that a coercion to boolean tells them apart. */
const PROBES = [NaN, Symbol('probe')]

/** Returns at most one unread part per field. The path of filtered items is that of their array. */
export function unreadPartsOf(
  stored: unknown,
  decoded: unknown,
  differences: readonly Difference[],
  decode: Decode<unknown>,
): Difference[] {
  const changesWith = (path: Path, probe: unknown): Difference[] => {
    const result = decode(withPart(stored, path, probe))
    return differencesOf(decoded, 'value' in result ? result.value : ABSENT)
  }
  const isIgnored = (path: Path): boolean => PROBES.every((one) => !changesWith(path, one).length)
  const unread = new Map<string, Difference>()
  const fallbacks = new Map<string, Set<string>>()
  for (const { path, before, after } of differences) {
    const field = fieldOf(path)
    if (unread.has(field)) continue
    if (after === ABSENT) {
      if (typeof path.at(-1) !== 'number') continue
      const array = path.slice(0, -1)
      const items = array.reduce((part, key) => (part as Fields)[key], stored) as unknown[]
      if (path.at(-1) === items.length - 1 && isIgnored([...array, items.length]))
        unread.set(field, { path: array, before, after })
    } else if (before !== null) {
      // Test a further part only if it equals what a probe became, or a long list would be slow.
      const known = fallbacks.get(field)
      if (known !== undefined && (known.size === 0 || !known.has(partId(path, after)))) continue
      // The decoded value may have this part in another place, if the schema sorts an array.
      if (isIgnored(path) && !hasPart(decoded, path, before))
        unread.set(field, { path, before, after })
      const results = changesWith(path, NaN).filter((one) => one.after !== ABSENT)
      fallbacks.set(field, new Set(results.map((one) => partId(one.path, one.after))))
    }
  }
  return [...unread.values()]
}

/** Returns whether a value has this part in the field of a path. `ABSENT` matches any part. */
export function hasPart(value: unknown, path: Path, wanted: unknown): boolean {
  let parts = [value]
  for (const key of path) {
    // Follow every item, because an update may move the items of an array.
    parts = parts.flatMap((part) => {
      if (typeof key === 'number') return Array.isArray(part) ? part : []
      return isPlainObject(part) && Object.hasOwn(part, key) ? [part[key]] : []
    })
  }
  return parts.some((part) => wanted === ABSENT || isDeepStrictEqual(part, wanted))
}

function withPart(value: unknown, [key, ...rest]: Path, part: unknown): unknown {
  if (key === undefined) return part
  const copy = Array.isArray(value) ? [...value] : { ...(value as Fields) }
  return Object.assign(copy, { [key]: withPart((value as Fields)[key], rest, part) })
}

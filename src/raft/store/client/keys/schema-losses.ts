/**
 * Detects when an update writes back a value from which the schema has dropped or changed a part.
 */
import { isDeepStrictEqual } from 'node:util'
import { isBytes, isMap, isPlainObject } from '../../../../common/base/built-ins.ts'

const ABSENT = Symbol('absent')

/** A part of a stored value that the schema dropped or changed while decoding. */
export interface Difference {
  readonly path: readonly unknown[]
  readonly decoded: unknown
}

/**
 * Lists the parts that decoding dropped or changed, and ignores added parts. Call it before
 * `change`, which may mutate the decoded value.
 */
export function differencesOf(storedValue: unknown, decodedValue: unknown): Difference[] {
  const differences: Difference[] = []
  const path: unknown[] = []
  const compare = (stored: unknown, decoded: unknown): void => {
    if (stored === decoded || stored === undefined) return
    const kind = kindOf(stored)
    if (kind === undefined || kind !== kindOf(decoded)) {
      if (!isSame(stored, decoded)) differences.push({ path: [...path], decoded })
      return
    }
    for (const [key, part] of isMap(stored) ? stored : Object.entries(stored as object)) {
      path.push(key)
      compare(part, partOf(decoded, key))
      path.pop()
    }
  }
  compare(storedValue, decodedValue)
  return differences
}

/**
 * Describes the first difference that remains in the value being written. A difference is gone if a
 * codec has encoded that part again, or if `change` has replaced it.
 */
export function describeLoss(
  differences: readonly Difference[],
  written: unknown,
): string | undefined {
  const loss = differences.find(({ path, decoded }) => {
    const parent = path.slice(0, -1).reduce(partOf, written)
    if (path.length === 0) return isSame(written, decoded)
    return kindOf(parent) !== undefined && isSame(partOf(parent, path.at(-1)), decoded)
  })
  if (loss === undefined) return undefined
  const part = ['value', ...loss.path.map(String)].join('.')
  return loss.decoded === ABSENT
    ? `dropped ${part}: use a schema that keeps unknown keys, such as z.looseObject(…)`
    : `changed ${part}: return the value in its stored form, or use a schema without the transform`
}

function kindOf(value: unknown): 'array' | 'map' | 'object' | undefined {
  if (Array.isArray(value)) return 'array'
  if (isMap(value)) return 'map'
  return isPlainObject(value) ? 'object' : undefined
}

function partOf(value: unknown, key: unknown): unknown {
  if (isMap(value)) return value.has(key) ? value.get(key) : ABSENT
  const isThere = kindOf(value) !== undefined && Object.hasOwn(value as object, key as string)
  return isThere ? (value as Record<string, unknown>)[key as string] : ABSENT
}

/**
 * Compares two byte arrays by content, because a Buffer is stored as plain bytes. Compares other
 * values deeply.
 */
function isSame(a: unknown, b: unknown): boolean {
  return isBytes(a) && isBytes(b) ? Buffer.compare(a, b) === 0 : isDeepStrictEqual(a, b)
}

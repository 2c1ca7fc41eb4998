/** Compares a value with what a schema has made of it. */
import { isDeepStrictEqual } from 'node:util'
import { isBytes, isPlainObject } from '../../../../common/base/built-ins.ts'
import type { Fields } from '../../../../common/base/fields.ts'

/** Stands for a part that a value does not have. */
export const ABSENT = Symbol('absent')

/** The names and array indexes that lead to a part of a value. */
export type Path = readonly (string | number)[]

/** A part of a value that was dropped or changed. */
export interface Difference {
  readonly path: Path
  readonly before: unknown
  readonly after: unknown
}

/** Lists the parts of a value that another value lacks or has changed. Ignores added parts. */
export function differencesOf(original: unknown, other: unknown): Difference[] {
  const differences: Difference[] = []
  const path: (string | number)[] = []
  const compare = (before: unknown, after: unknown): void => {
    if (before === after || before === undefined) return
    const parts = commonPartsOf(before, after)
    if (parts === undefined) {
      if (!isSame(before, after)) differences.push({ path: [...path], before, after })
      return
    }
    for (const [key, part] of parts) {
      path.push(key)
      compare(part, Object.hasOwn(after as Fields, key) ? (after as Fields)[key] : ABSENT)
      path.pop()
    }
  }
  compare(original, other)
  return differences
}

/** Returns the parts of the first value, if both are arrays or both are plain objects. */
function commonPartsOf(a: unknown, b: unknown): Iterable<[string | number, unknown]> | undefined {
  if (Array.isArray(a) && Array.isArray(b)) return a.entries()
  return isPlainObject(a) && isPlainObject(b) ? Object.entries(a) : undefined
}

/**
 * Compares two byte arrays by content, because a Buffer is stored as plain bytes. Compares other
 * values deeply.
 */
function isSame(a: unknown, b: unknown): boolean {
  return isBytes(a) && isBytes(b) ? Buffer.compare(a, b) === 0 : isDeepStrictEqual(a, b)
}

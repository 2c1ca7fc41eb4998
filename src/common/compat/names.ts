/**
 * Backward compatibility for renamed properties: the old names are accepted in arguments, and can
 * be read on results.
 */
import { DEFAULT_LIMITS } from '../model/limits.ts'

/** Maps former names to current ones. */
type Names = Readonly<Record<string, string>>

/**
 * The type of a deprecated optional property. It must be `any`, because programs for one release
 * read the property without a check, and programs for the next build the object without it.
 */
// oxlint-disable-next-line typescript/no-explicit-any
export type FormerValue = any

export const LIMIT_NAMES = { peerGoneMs: 'peerTimeoutMs', record: 'recordEvents' } as const

export interface FormerLimits {
  /** @deprecated Use `peerTimeoutMs`. */
  readonly peerGoneMs?: number | undefined
  /** @deprecated Use `recordEvents`. */
  readonly record?: number | undefined
}

/** Returns whether an unvalidated argument is an object with this property. */
export function has<Key extends string>(value: unknown, key: Key): value is Record<Key, unknown> {
  return typeof value === 'object' && value !== null && key in value
}

/**
 * Renames deprecated option keys to their current names. If the current key is also set to a
 * non-default value, the old key is kept, so that validation rejects it.
 */
export function renamed<T>(options: T, names: Names, defaults: object = {}): T {
  let result = options as Readonly<Record<string, unknown>>
  for (const [former, current] of Object.entries(names)) {
    if (!has(options, former) || !Object.keys(result).includes(former)) continue
    const { [former]: value, ...rest } = result
    if (value === undefined) result = rest
    else if ([undefined, Reflect.get(defaults, current)].includes(rest[current])) {
      result = { ...rest, [current]: value }
    }
  }
  return result as T
}

export function currentLimits<T>(options: T): T {
  return renamed(options, LIMIT_NAMES, DEFAULT_LIMITS)
}

/**
 * Adds deprecated aliases to a result's properties. They are not enumerable, so JSON and
 * comparisons ignore them.
 */
export function aliased<T extends object, const N extends Record<string, keyof T>>(
  result: T,
  names: N,
): T & { readonly [Former in keyof N]: T[N[Former]] } {
  for (const [former, current] of Object.entries(names)) {
    Object.defineProperty(result, former, { value: result[current] })
  }
  return result as ReturnType<typeof aliased<T, N>>
}

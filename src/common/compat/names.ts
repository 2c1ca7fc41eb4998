/** Former names of properties: accepted in arguments, and readable on results. */
import { DEFAULT_LIMITS } from '../model/limits.ts'

/** Maps former names to current ones. */
type Names = Readonly<Record<string, string>>

/**
 * The type of an optional former property. Programs of one release read it without a check, and
 * those of the next build the object without it; only `any` lets both compile.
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

/** Whether an argument that is not validated yet has a property. */
export function has<Key extends string>(value: unknown, key: Key): value is Record<Key, unknown> {
  return typeof value === 'object' && value !== null && key in value
}

/**
 * Renames former keys. A key whose current name is also set, to other than its default, stays for
 * validation to refuse.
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

/** Adds former names to a result. They are not enumerable, so JSON and comparisons ignore them. */
export function aliased<T extends object, const N extends Record<string, keyof T>>(
  result: T,
  names: N,
): T & { readonly [Former in keyof N]: T[N[Former]] } {
  for (const [former, current] of Object.entries(names)) {
    Object.defineProperty(result, former, { value: result[current] })
  }
  return result as ReturnType<typeof aliased<T, N>>
}

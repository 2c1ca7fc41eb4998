/** Checks of values that other programs have sent. */

/** An object whose properties are unknown. */
export type Fields = Readonly<Record<string, unknown>>

/** Returns whether a value has properties. */
export function isObject(value: unknown): value is Fields {
  return typeof value === 'object' && value !== null
}

/** Returns whether a value can be a term, an index, a revision, an id or a size. */
export function isCount(value: unknown): value is number {
  return Number.isSafeInteger(value) && (value as number) >= 0
}

/** Returns whether `await` would wait for a value. */
export function isPromiseLike(value: unknown): value is PromiseLike<unknown> {
  return typeof (value as Partial<PromiseLike<unknown>> | null | undefined)?.then === 'function'
}

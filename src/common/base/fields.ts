/** Type guards for values that were received from other programs. */

/** An object whose properties are unknown. */
export type Fields = Readonly<Record<string, unknown>>

/** Returns whether a value is a non-null object. */
export function isObject(value: unknown): value is Fields {
  return typeof value === 'object' && value !== null
}

/**
 * Returns whether a value is a non-negative safe integer, as a term, index, revision, id or size
 * must be.
 */
export function isCount(value: unknown): value is number {
  return Number.isSafeInteger(value) && (value as number) >= 0
}

/** Returns whether a value is a thenable, which `await` would wait for. */
export function isPromiseLike(value: unknown): value is PromiseLike<unknown> {
  return typeof (value as Partial<PromiseLike<unknown>> | null | undefined)?.then === 'function'
}

/**
 * Each subscriber gets its own copy of a value. A flat value can be copied without decoding it
 * again.
 */
import { isPlainObject } from '../../common/base/built-ins.ts'

/** Returns whether a decoded value is a primitive, or an object that has only primitives. */
export function isFlat(value: unknown): boolean {
  return isPrimitive(value) || (isPlainObject(value) && Object.values(value).every(isPrimitive))
}

/** Copies a value for which `isFlat` is true. */
export function copyOfFlat<T>(value: T): T {
  return isPrimitive(value) ? value : { ...value }
}

function isPrimitive(value: unknown): boolean {
  return typeof value !== 'object' || value === null
}

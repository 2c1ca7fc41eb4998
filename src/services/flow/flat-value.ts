/** Each subscriber gets its own copy of a value. Without nested parts, that needs no decoding. */
import { isPlainObject } from '../../common/base/built-ins.ts'

/** Returns whether a decoded value is a primitive, or an object that has only primitives. */
export function isFlat(value: unknown): boolean {
  return isPrimitive(value) || (isPlainObject(value) && Object.values(value).every(isPrimitive))
}

/** Copies a value that `isFlat`. */
export function copyOfFlat<T>(value: T): T {
  return isPrimitive(value) ? value : { ...value }
}

function isPrimitive(value: unknown): boolean {
  return typeof value !== 'object' || value === null
}

/** Copies values, so that callers do not share mutable objects with the state machine. */
import { isBytes, isDate, isMap, isPlainObject, isSet } from '../../../common/base/built-ins.ts'
import { defineOwn } from '../../../common/base/define-own.ts'

/**
 * Returns a deep copy of arrays, plain objects, maps, sets, dates and bytes. Functions and
 * instances of other classes are not copied. `structuredClone` is unsuitable, because it rejects
 * functions and strips classes.
 * @param copies the copies made so far, keyed by their originals
 */
export function copyData<T>(value: T, copies?: Map<unknown, unknown>): T {
  if (typeof value !== 'object' || value === null) return value
  if (isBytes(value)) return copyBytes(value) as T
  if (copies === undefined && isFlat(value)) return { ...value }
  return (copies?.get(value) ?? copyObject(value, copies ?? new Map())) as T
}

function copyBytes(bytes: Uint8Array): Uint8Array {
  if (bytes.constructor === Uint8Array) return new Uint8Array(bytes)
  // Use the `slice` of Uint8Array, because that of a Buffer returns a view and not a copy.
  return Uint8Array.prototype.slice.call(bytes)
}

/**
 * Returns whether a value is a plain object without nested objects or nulls. Most results are, and
 * they can be copied with a spread.
 */
function isFlat(value: object): boolean {
  if (Object.getPrototypeOf(value) !== Object.prototype) return false
  for (const key in value) {
    if (typeof (value as Record<string, unknown>)[key] === 'object') return false
  }
  return true
}

function copyObject(value: object, copies: Map<unknown, unknown>): object {
  const prototype = Object.getPrototypeOf(value) as object | null
  if (isPlainObject(value)) {
    const copy = (prototype === null ? Object.create(null) : {}) as Record<string, unknown>
    copies.set(value, copy)
    for (const key of Object.keys(value)) {
      const field = copyData(value[key], copies)
      if (key === '__proto__') defineOwn(copy, key, field)
      else copy[key] = field
    }
    return copy
  }
  // Compare the constructor's name, which distinguishes a built-in type from its subclasses in any
  // realm.
  const name = prototype?.constructor?.name
  if (name === 'Array' && Array.isArray(value)) {
    const copy: unknown[] = []
    copies.set(value, copy)
    for (const item of value as unknown[]) copy.push(copyData(item, copies))
    return copy
  }
  if (name === 'Map' && isMap(value)) {
    const copy = new Map<unknown, unknown>()
    copies.set(value, copy)
    for (const [key, item] of value) {
      copy.set(copyData(key, copies), copyData(item, copies))
    }
    return copy
  }
  if (name === 'Set' && isSet(value)) {
    const copy = new Set<unknown>()
    copies.set(value, copy)
    for (const item of value) copy.add(copyData(item, copies))
    return copy
  }
  if (name === 'Date' && isDate(value)) return new Date(value.getTime())
  return value
}

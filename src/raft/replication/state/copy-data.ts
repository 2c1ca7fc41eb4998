/** Separates what callers get from what the state machine keeps. */
import { isBytes, isDate, isMap, isPlainObject, isSet } from '../../../common/base/built-ins.ts'
import { defineOwn } from '../../../common/base/define-own.ts'

/**
 * Returns a deep copy of arrays, plain objects, maps, sets, dates and bytes. Instances of other
 * classes and functions are kept: `structuredClone` would strip the former and refuse the latter.
 *
 * @param copies what was copied so far, by its original
 */
export function copyData<T>(value: T, copies?: Map<unknown, unknown>): T {
  if (typeof value !== 'object' || value === null) return value
  if (isBytes(value)) return copyBytes(value) as T
  if (copies === undefined && isFlat(value)) return { ...value }
  return (copies?.get(value) ?? copyObject(value, copies ?? new Map())) as T
}

function copyBytes(bytes: Uint8Array): Uint8Array {
  if (bytes.constructor === Uint8Array) return new Uint8Array(bytes)
  // The `slice` of a Buffer returns a view.
  return Uint8Array.prototype.slice.call(bytes)
}

/** Most results are: they need no record of copies. */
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
  // The name tells a built-in type of any realm from its subclasses.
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

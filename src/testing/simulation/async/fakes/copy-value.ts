/** Copies the values that pass between a process and a fake, as a network would. */
import { isBytes, isDate, isMap, isPlainObject, isSet } from '../../../../common/base/built-ins.ts'
import { defineOwn } from '../../../../common/base/define-own.ts'

export type AnyFunction = (...args: unknown[]) => unknown

/** Hooks that replace functions and special objects while a value is copied. */
export interface Crossing {
  /**
   * Returns the replacement for a function. If the function is an object's field, it is
   * `holder[key]`.
   */
  function(value: AnyFunction, holder: object | undefined, key: string | undefined): unknown
  /** Returns the replacement for an object, or undefined to copy the object as usual. */
  object(value: object): unknown
}

/**
 * Deeply copies arrays, plain objects, maps, sets, dates and bytes. Otherwise, a process that
 * mutates a row would change the fake database. Instances of other classes are not copied.
 */
export function copyValue<T>(root: T, crossing: Crossing): T {
  const copies = new Map<object, unknown>()
  const noted = <Copy>(value: object, copied: Copy): Copy => (copies.set(value, copied), copied)
  const copy = (value: unknown, holder?: object, key?: string): unknown => {
    if (typeof value === 'function') return crossing.function(value as AnyFunction, holder, key)
    if (typeof value !== 'object' || value === null) return value
    const known = copies.get(value) ?? crossing.object(value)
    if (known !== undefined) return known
    if (Array.isArray(value)) {
      const items = noted(value, [] as unknown[])
      for (const item of value) items.push(copy(item))
      return items
    }
    if (isPlainObject(value)) {
      const fields = noted(value, {})
      for (const [name, field] of Object.entries(value))
        defineOwn(fields, name, copy(field, value, name))
      return fields
    }
    const { name } = value.constructor ?? {}
    if (isMap(value) && name === 'Map') {
      const entries = noted(value, new Map())
      for (const [entryKey, entry] of value) entries.set(copy(entryKey), copy(entry))
      return entries
    }
    if (isSet(value) && name === 'Set') {
      const members = noted(value, new Set())
      for (const member of value) members.add(copy(member))
      return members
    }
    if (isDate(value)) return new Date(value.getTime())
    if (isBytes(value)) return Buffer.isBuffer(value) ? Buffer.from(value) : value.slice()
    return value
  }
  return copy(root) as T
}

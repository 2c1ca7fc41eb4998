/**
 * Decides whether an object from another realm (`node:vm`, Jest) is encoded as a map, an array,
 * bytes or a date.
 */
import { isObject } from '../base/fields.ts'

/** The kinds of objects that a message may contain. */
export type ObjectKind = 'map' | 'array' | 'bytes' | 'date'

const TYPED_ARRAY: unknown = Object.getPrototypeOf(Uint8Array.prototype)
const typedArrayName = getterOf(TYPED_ARRAY, Symbol.toStringTag)
const typedArrayLength = getterOf(TYPED_ARRAY, 'length')

/**
 * Returns the kind of an object whose prototype is not one of this realm's built-ins. Returns
 * undefined for a class instance, or any other object that a message may not contain.
 *
 * A built-in prototype is recognised by its constructor's name and its distance from the root of
 * the prototype chain. A user's class of the same name is still rejected, because it lacks the
 * internal slots of the built-in.
 */
export function foreignKind(value: object): ObjectKind | undefined {
  const prototype: unknown = Object.getPrototypeOf(value)
  switch (constructorName(prototype)) {
    case 'Object':
      return isRoot(prototype) ? 'map' : undefined
    case 'Array':
      return isArrayPrototype(prototype) && Array.isArray(value) ? 'array' : undefined
    case 'Date':
      return isRoot(parentOf(prototype)) && isDate(value) ? 'date' : undefined
    case 'Uint8Array':
      return isRoot(parentOf(parentOf(prototype))) && isBytes(value) ? 'bytes' : undefined
    default:
      return undefined
  }
}

/**
 * Returns whether an object is an array, bytes or a date, including subclasses. Returns undefined
 * if it is none of these.
 */
export function extendedKind(value: object): ObjectKind | undefined {
  if (Array.isArray(value)) return 'array'
  if (isBytes(value)) return 'bytes'
  // Check for `getTime` first, because `isDate` throws and catches an error for other objects,
  // which is slow.
  return 'getTime' in value && isDate(value) ? 'date' : undefined
}

/**
 * Like `foreignKind`, but with `converts`, a subclass of `Array`, `Date` or `Uint8Array` counts as
 * its base class.
 */
export function kindIn(value: object, converts: boolean): ObjectKind | undefined {
  return foreignKind(value) ?? (converts ? extendedKind(value) : undefined)
}

function isBytes(value: object): boolean {
  return typedArrayName.call(value) === 'Uint8Array'
}

function isDate(value: object): boolean {
  try {
    Date.prototype.getTime.call(value)
    return true
  } catch {
    return false
  }
}

/**
 * Returns the real length, even if `length` is overridden. Throws for an object that only inherits
 * from `Uint8Array.prototype`.
 */
export function intrinsicLength(bytes: Uint8Array): number {
  return typedArrayLength.call(bytes) as number
}

function isArrayPrototype(prototype: unknown): boolean {
  return Array.isArray(prototype) && isRoot(parentOf(prototype))
}

/** Returns whether a value is the `Object.prototype` of any realm. */
export function isRoot(prototype: unknown): boolean {
  return isObject(prototype) && parentOf(prototype) === null && hasOwn(prototype, 'isPrototypeOf')
}

function parentOf(prototype: unknown): unknown {
  return isObject(prototype) ? Object.getPrototypeOf(prototype) : undefined
}

function constructorName(prototype: unknown): unknown {
  if (!isObject(prototype) || !hasOwn(prototype, 'constructor')) return undefined
  const { constructor } = prototype
  return typeof constructor === 'function' ? constructor.name : undefined
}

function hasOwn(value: object, key: string): boolean {
  return Object.hasOwn(value, key)
}

function getterOf(prototype: unknown, key: PropertyKey): (this: unknown) => unknown {
  return Object.getOwnPropertyDescriptor(prototype, key)?.get as (this: unknown) => unknown
}

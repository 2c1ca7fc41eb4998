/**
 * Finds what a message carries in place of a class instance: what JSON would see of it, unless that
 * would be empty or wrong. Stored data does not use this, because it must come back as it was.
 *
 * A subclass of Array, Date or bytes travels as its base. The `toJSON` of a plain object is used only
 * if the object cannot be sent as it is. A bare Observable is left out of an object, and is
 * `undefined` in an array; a spread of one is a plain object, and carries what it has copied.
 */
import { isBareObservable, isObservableObject, userFieldsOf } from '../runtime/observable-fields.ts'
import { isError, isMap, isSet } from '../base/built-ins.ts'
import { extendedKind, isRoot } from './object-kind.ts'

/** What to send instead of an instance of a class. */
const INSTEAD: Readonly<Record<string, string>> = {
  Map: 'Object.fromEntries(map) or [...map]',
  Set: '[...set]',
  Error: '{ message: error.message }',
  ArrayBuffer: 'new Uint8Array(buffer)',
  Promise: 'its value',
}

/** Describes an Observable that is the user's whole value. */
export const WHOLE_OBSERVABLE = 'an Observable: subscribe to it, and send its values'

/** The library's wrappers whose `value` is a bare Observable. */
const wrappers = new WeakSet<object>()

/** Why an instance has no stand-in. */
export class Refusal {
  /** The instance, or the result of its `toJSON`. */
  readonly value: object
  /** Follows the name of the class in an error. */
  readonly why: string

  constructor(value: object, why: string) {
    this.value = value
    this.why = why
  }
}

/**
 * Returns the result of an instance's `toJSON`, else a plain object with its own enumerable fields.
 * The result is a `Refusal`, or needs no stand-in itself.
 *
 * @throws the error of `toJSON` or of a getter
 */
export function standIn(instance: object): unknown {
  const { toJSON } = instance as { readonly toJSON?: unknown }
  if (typeof toJSON !== 'function') return fieldsOf(instance)
  const json: unknown = toJSON.call(instance)
  // An invalid date of Luxon or Day.js gives null.
  if (json === null || json === undefined)
    return new Refusal(instance, `, whose toJSON() returns ${json}`)
  // Like JSON, this does not call the result's own `toJSON`, which could go on for ever.
  return typeof json === 'object' && extendedKind(json) === undefined ? fieldsOf(json) : json
}

/** Marks an object whose `value` is the user's whole value, which is refused rather than left out. */
export function asWrapper<T extends { readonly value: unknown }>(wrapper: T): T {
  if (isBareObservable(wrapper.value)) wrappers.add(wrapper)
  return wrapper
}

/** Returns whether `asWrapper` has marked an object. */
export function isWrapper(holder: object): boolean {
  return wrappers.has(holder)
}

/** Leaves out symbols, and the methods that a class declares as arrow functions. */
function fieldsOf(instance: object): object {
  if (isBuiltIn(instance) || isBareObservable(instance)) return new Refusal(instance, '')
  if (isObservableObject(instance)) return Object.fromEntries(userFieldsOf(instance))
  const fields = Object.entries(instance).filter(([, value]) => typeof value !== 'function')
  if (fields.length > 0 || !hasMembers(instance)) return Object.fromEntries(fields)
  return new Refusal(instance, ', which has getters or methods but no enumerable field')
}

/** A built-in keeps its data in internal slots. Its tag names a global, unlike that of most classes. */
function isBuiltIn(instance: object): boolean {
  if (isError(instance) || isMap(instance) || isSet(instance)) return true
  const tag = Object.prototype.toString.call(instance).slice('[object '.length, -1)
  return tag !== 'Object' && tag in globalThis
}

/** Returns whether an object has or inherits any property, besides those of every object. */
function hasMembers(object: object | null): boolean {
  if (object === null || isRoot(object)) return false
  const isMember = (key: PropertyKey): boolean => key !== 'constructor'
  return Reflect.ownKeys(object).some(isMember) || hasMembers(Object.getPrototypeOf(object))
}

/** Says what was refused, and what to send instead. */
export function describeRefusal({ value, why }: Refusal, converts: boolean): string {
  if (isBareObservable(value)) return WHOLE_OBSERVABLE
  const name: unknown = value.constructor?.name
  if (typeof name !== 'string' || name === '')
    return `an object with an unusual prototype${why}: send a plain object`
  const plain = converts ? 'a plain object, or let toJSON() return its data' : 'a plain object'
  return `an instance of ${name}${why}: send ${INSTEAD[name] ?? plain}`
}

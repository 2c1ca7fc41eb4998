/**
 * Type checks for built-in types that also work across realms. Under Jest, the library runs in a
 * `node:vm` context, where an error, date or promise created by Node.js fails `instanceof`.
 */

function tagOf(value: unknown): string {
  return typeof value === 'object' ? Object.prototype.toString.call(value) : ''
}

/** Returns whether a value is an error, including a `DOMException`. */
export function isError(value: unknown): value is Error {
  if (value instanceof Error) return true
  const tag = tagOf(value)
  return tag === '[object Error]' || tag === '[object DOMException]'
}

/** Returns whether a value is a `Uint8Array` or a `Buffer`. */
export function isBytes(value: unknown): value is Uint8Array {
  if (value instanceof Uint8Array) return true
  return ArrayBuffer.isView(value) && tagOf(value) === '[object Uint8Array]'
}

/** Returns whether a value is a `Date`. */
export function isDate(value: unknown): value is Date {
  return tagOf(value) === '[object Date]'
}

/** Returns whether a value is a `Map`, and does not merely inherit from one. */
export function isMap(value: unknown): value is ReadonlyMap<unknown, unknown> {
  if (!(value instanceof Map) && tagOf(value) !== '[object Map]') return false
  try {
    Map.prototype.has.call(value, undefined)
    return true
  } catch {
    return false
  }
}

/** Returns whether a value is a `Set`. */
export function isSet(value: unknown): value is ReadonlySet<unknown> {
  return value instanceof Set || tagOf(value) === '[object Set]'
}

/** Returns whether a value is the result of a synchronous generator function. */
export function isGenerator(value: unknown): value is Generator {
  return tagOf(value) === '[object Generator]'
}

/** Returns whether a value is an `async` function, or an `async` generator function. */
export function isAsyncFunction(value: unknown): boolean {
  return /^\[object Async\w*Function]$/.test(Object.prototype.toString.call(value))
}

/** Returns whether a value is a native promise. Other objects with a `then` method are not. */
export function isPromise(value: unknown): value is Promise<unknown> {
  if (value instanceof Promise) return true
  const then = (value as { readonly then?: unknown } | null | undefined)?.then
  return typeof then === 'function' && tagOf(value) === '[object Promise]'
}

/** Returns whether a value is a `URL`. */
export function isUrl(value: unknown): value is URL {
  return value instanceof URL || tagOf(value) === '[object URL]'
}

/** Returns whether a value is an object literal, or an object without a prototype. */
export function isPlainObject(value: unknown): value is Record<string, unknown> {
  if (typeof value !== 'object' || value === null) return false
  const prototype = Object.getPrototypeOf(value) as object | null
  if (prototype === Object.prototype || prototype === null) return true
  return Object.getPrototypeOf(prototype) === null && Object.hasOwn(prototype, 'isPrototypeOf')
}

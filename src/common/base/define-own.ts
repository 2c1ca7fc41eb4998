/** Safely sets properties whose names come from outside the library. */

/**
 * Defines an own property. A plain assignment would fail if a frozen prototype has a property of
 * that name, and would call an inherited setter.
 */
export function defineOwn<T>(object: Record<string, T>, key: string, value: T): void {
  Object.defineProperty(object, key, {
    value,
    writable: true,
    enumerable: true,
    configurable: true,
  })
}

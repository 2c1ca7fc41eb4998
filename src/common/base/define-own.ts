/** Sets properties whose names come from others. */

/**
 * Sets a property of the object itself. An assignment fails if the object inherits the name from a
 * frozen prototype, and calls a setter that it inherits.
 */
export function defineOwn<T>(object: Record<string, T>, key: string, value: T): void {
  Object.defineProperty(object, key, {
    value,
    writable: true,
    enumerable: true,
    configurable: true,
  })
}

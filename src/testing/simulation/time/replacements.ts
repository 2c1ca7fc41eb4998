/** Replaces properties of global objects, and restores them exactly. */

/** A set of temporarily replaced properties, which `restore` puts back. */
export class Replacements {
  readonly #restores: (() => void)[] = []

  /**
   * Replaces a property with a value computed from the current one. Does nothing if the property is
   * missing or not configurable.
   *
   * For a getter, the value is computed on each read, because Node.js loads some globals lazily.
   */
  replace(object: object, key: string, replaced: (current: unknown) => unknown): void {
    const own = Object.getOwnPropertyDescriptor(object, key)
    const descriptor = own ?? inheritedDescriptor(object, key)
    if (descriptor === undefined || own?.configurable === false) return
    const { get: getCurrent } = descriptor
    const current = descriptor.value as unknown
    if (own?.writable === true)
      this.#assign(object as Record<string, unknown>, key, current, replaced)
    else if (getCurrent === undefined) {
      this.define(object, key, { ...descriptor, value: replaced(current) })
    } else this.define(object, key, { ...descriptor, get: () => replaced(getCurrent.call(object)) })
  }

  /**
   * Replaces a writable property by assignment, which is three times as fast as `defineProperty`.
   */
  #assign(
    object: Record<string, unknown>,
    key: string,
    current: unknown,
    replaced: (current: unknown) => unknown,
  ): void {
    object[key] = replaced(current)
    this.#restores.push(() => (object[key] = current))
  }

  /** Redefines an own or inherited property with `descriptor`. */
  define(object: object, key: string, descriptor: PropertyDescriptor): void {
    const own = Object.getOwnPropertyDescriptor(object, key)
    Object.defineProperty(object, key, descriptor)
    this.#restores.push(() => {
      if (own === undefined) Reflect.deleteProperty(object, key)
      else Object.defineProperty(object, key, own)
    })
  }

  /**
   * Wraps a method, so that `call` decides whether to run the original. Ignores non-function
   * properties.
   */
  around(
    object: object,
    key: string,
    call: (original: () => unknown, args: unknown[]) => unknown,
  ): void {
    const apply = (target: () => unknown, self: unknown, args: unknown[]): unknown =>
      call(() => Reflect.apply(target, self, args), args)
    this.replace(object, key, (current) =>
      typeof current === 'function' ? new Proxy(current as () => unknown, { apply }) : current,
    )
  }

  /** Registers a callback that `restore` runs. */
  onRestore(restore: () => void): void {
    this.#restores.push(restore)
  }

  /** Restores everything, in reverse order. */
  restore(): void {
    for (const restore of this.#restores.splice(0).toReversed()) restore()
  }
}

function inheritedDescriptor(object: object, key: string): PropertyDescriptor | undefined {
  const prototype = Object.getPrototypeOf(object) as object | null
  if (prototype === null) return undefined
  return Object.getOwnPropertyDescriptor(prototype, key) ?? inheritedDescriptor(prototype, key)
}

/**
 * Binds the methods of a class to their instance, so that they can be destructured or passed as
 * callbacks.
 *
 * Bound copies on the instance would change its keys and spreads, and hide spies on the prototype.
 * So the prototype is replaced by a proxy of itself, the *view*, which binds a method when it is
 * read.
 */

type Method = (...args: unknown[]) => unknown

/** Caches the binding proxy of each prototype. */
const VIEWS = new WeakMap<object, object>()
/** For each instance, the bound form of each method that has been read. */
const BOUND = new WeakMap<object, WeakMap<Method, Method>>()

/**
 * Binds the public methods of an instance. A method that is called with another bound instance as
 * `this` still runs on that other instance.
 */
export function bindMethods(instance: object): void {
  const prototype = Object.getPrototypeOf(instance)
  const view = VIEWS.get(prototype) ?? new Proxy(prototype, { get, getPrototypeOf })
  VIEWS.set(prototype, view)
  BOUND.set(instance, new WeakMap())
  Object.setPrototypeOf(instance, view)
}

/**
 * The proxy trap that makes the view inherit from the real prototype, so that `instanceof` works.
 * For a frozen or sealed prototype, JavaScript requires the trap to return the real parent.
 */
function getPrototypeOf(prototype: object): object | null {
  return Object.isExtensible(prototype) ? prototype : Object.getPrototypeOf(prototype)
}

function get(prototype: object, name: PropertyKey, instance: object): unknown {
  const method = Reflect.get(prototype, name, instance)
  const methods = BOUND.get(instance)
  const isMethod = typeof method === 'function' && name !== 'constructor'
  if (methods === undefined || !isMethod) return method
  // Leave inherited methods unbound, and frozen ones too, because a proxy may not replace them.
  const own = Object.getOwnPropertyDescriptor(prototype, name)
  if (!own?.configurable && !own?.writable) return method
  if (!methods.has(method)) methods.set(method, boundTo(instance, method))
  return methods.get(method)
}

/**
 * Binds a method with a proxy. Unlike `bind`, this keeps the method's name and properties, such as
 * those of a test spy.
 */
function boundTo(instance: object, method: Method): Method {
  return new Proxy(method, {
    apply: (_, self, args) => Reflect.apply(method, BOUND.has(self) ? self : instance, args),
  })
}

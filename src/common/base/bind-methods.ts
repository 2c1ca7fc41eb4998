/**
 * Lets the methods of a class work without their object, as those of a closure do.
 *
 * Bound copies on the instance would change its keys and spreads, and hide spies on the prototype.
 * So the prototype is replaced by a view of itself, which binds a method when it is read.
 */

type Method = (...args: unknown[]) => unknown

/** The view of each prototype. */
const VIEWS = new WeakMap<object, object>()
/** For each instance, the bound form of each method that has been read. */
const BOUND = new WeakMap<object, WeakMap<Method, Method>>()

/** Binds the public methods of an instance. A call on another such instance still goes to that one. */
export function bindMethods(instance: object): void {
  const prototype = Object.getPrototypeOf(instance)
  const view = VIEWS.get(prototype) ?? new Proxy(prototype, { get, getPrototypeOf })
  VIEWS.set(prototype, view)
  BOUND.set(instance, new WeakMap())
  Object.setPrototypeOf(instance, view)
}

/**
 * The view inherits from the prototype, so that `instanceof` holds. The proxy of a frozen or sealed
 * object must name that object's own parent.
 */
function getPrototypeOf(prototype: object): object | null {
  return Object.isExtensible(prototype) ? prototype : Object.getPrototypeOf(prototype)
}

function get(prototype: object, name: PropertyKey, instance: object): unknown {
  const method = Reflect.get(prototype, name, instance)
  const methods = BOUND.get(instance)
  const isMethod = typeof method === 'function' && name !== 'constructor'
  if (methods === undefined || !isMethod) return method
  // A proxy may not replace a frozen property. Inherited ones need no binding.
  const own = Object.getOwnPropertyDescriptor(prototype, name)
  if (!own?.configurable && !own?.writable) return method
  if (!methods.has(method)) methods.set(method, boundTo(instance, method))
  return methods.get(method)
}

/** Unlike `bind`, a proxy keeps the name and the fields of a method, such as those of a spy. */
function boundTo(instance: object, method: Method): Method {
  return new Proxy(method, {
    apply: (_, self, args) => Reflect.apply(method, BOUND.has(self) ? self : instance, args),
  })
}

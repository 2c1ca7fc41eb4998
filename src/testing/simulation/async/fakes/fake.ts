/** `fake`: turns a plain object into a database, queue or API that takes part in a simulation. */
import { isDate, isPlainObject, isPromise } from '../../../../common/base/built-ins.ts'
import {
  A_FUNCTION,
  type Rule,
  checkArgument,
  checkOptions,
  invalidArgument,
  numberFrom,
} from '../../../../common/model/check-arguments.ts'
import { CALL_ACTIONS, isCallName } from '../../faults/check-fault.ts'
import type { CallFault } from '../../faults/fault.ts'
import type { AnyFunction } from './copy-value.ts'
import { type FakeSettings, WRAPPERS, running } from './sim-fakes.ts'

/** The type of a wrapped object: its methods return promises, except the immediate ones. */
export type Fake<T, Immediate = never> = {
  readonly [Key in keyof T]: Key extends
    | Immediate
    | 'on'
    | 'once'
    | 'off'
    | `${'add' | 'remove' | 'prepend' | 'prependOnce'}Listener`
    | `${'removeAll' | 'setMax'}Listeners`
    ? T[Key]
    : T[Key] extends (...args: never[]) => PromiseLike<unknown>
      ? T[Key]
      : T[Key] extends (...args: infer Args) => infer Result
        ? (...args: Args) => Promise<Awaited<Result>>
        : T[Key] extends Readonly<Record<string, unknown>>
          ? Fake<T[Key], Immediate>
          : T[Key]
}

/** Options for `fake`. */
export interface FakeOptions<Immediate = string> {
  /**
   * The maximum latency without faults, both before a call takes effect and after, in milliseconds.
   * Default: 10.
   */
  readonly latencyMs?: number | undefined
  /**
   * The faults that `explore` may inject into this fake. Default: all that the scenario's
   * `fakeFaults` allows.
   */
  readonly faults?: readonly CallFault['action'][] | undefined
  /**
   * The methods that only register or remove a callback. They take effect at once, return their
   * result as it is, and never fail. `on`, `off` and the like are always among them.
   */
  readonly immediate?: readonly Immediate[] | undefined
  /** Creates the error of a call that fails or loses its answer. Default: the code `ECONNRESET`. */
  readonly error?: (() => Error) | undefined
}

/** The methods of an `EventEmitter` that stay synchronous. */
const LISTENER_METHODS = [
  'on',
  'once',
  'off',
  'addListener',
  'prependListener',
  'prependOnceListener',
  'removeListener',
  'removeAllListeners',
  'setMaxListeners',
]

const A_NAME: Rule = { expected: 'one word, such as "db"', accepts: isCallName }
const A_TARGET: Rule = {
  expected: 'an object with methods, or a function that creates one',
  accepts: (value) => typeof value === 'function' || isTarget(value),
}
const OPTION_RULES: Readonly<Record<string, Rule>> = {
  latencyMs: numberFrom({ min: 0, max: 2 ** 31 }),
  faults: {
    expected: `a list of ${CALL_ACTIONS.join(', ')}`,
    accepts: (value) => Array.isArray(value) && value.every((one) => CALL_ACTIONS.includes(one)),
  },
  immediate: {
    expected: 'a list of method names',
    accepts: (value) => Array.isArray(value) && value.every((one) => typeof one === 'string'),
  },
  error: A_FUNCTION,
}

/**
 * Wraps an object as a fake database, queue or API for an async simulation.
 *
 * ```ts
 * const db = fake('db', () => new Map<string, number>())
 * await db.set('stock', 5) // in a simulated process
 * ```
 *
 * A call from a process waits for a seeded time, takes effect, and waits again for its answer.
 * Faults can fail it, lose its answer, delay it, or stop its caller in between. It is a `call`
 * event in the trace. A function among its arguments runs as the process that passed it, and never
 * after its crash. Calls from the test and from checks take effect at once.
 *
 * A call has no effect if its process crashes first. A method may be async and use timers, which no
 * fault stops; its calls of other fakes take effect at once. Callbacks run in order for each fake.
 * A callback that the method calls at once, such as a predicate, returns its result directly.
 *
 * Functions in the plain data that a fake returns, such as `message.ack()`, become methods of the
 * fake. For a callback that it calls later, the fake gets a promise of its result, which rejects if
 * the callback's process ends first. Use that to roll back or to deliver again.
 *
 * @param name names the fake in faults, traces and diagrams
 * @param target the object, or a function that creates it once in each run, for all processes
 * @throws ClusterError `INVALID_ARGUMENT`
 */
export function fake<T extends object, Immediate extends string = never>(
  name: string,
  target: (() => T) | T,
  options: FakeOptions<Immediate> = {},
): Fake<T, Immediate> {
  checkArgument('fake', 'name', name, A_NAME)
  checkArgument('fake', 'target', target, A_TARGET)
  checkOptions('fake', options, { optional: OPTION_RULES })
  const { latencyMs = 10, faults, immediate = [], error } = options
  running.fakes?.noteFake(name)
  const settings = { name, latencyMs, faults, error }
  const targetOf = typeof target === 'function' ? () => created(name, target) : () => target
  const immediateKeys = new Set<string>([...LISTENER_METHODS, ...immediate])
  return wrap(name, targetOf, settings, immediateKeys) as Fake<T, Immediate>
}

function created(name: string, create: object): object {
  const { fakes } = running
  if (fakes === undefined)
    throw invalidArgument('fake', [
      `"${name}" exists only during a run: use it in simulateAsync, or in the protocol or the ` +
        'checks of a scenario with async: true',
    ])
  try {
    const target = fakes.instanceOf(name, create as () => unknown)
    checkArgument('fake', `the result of the function for "${name}"`, target, {
      expected: 'an object with methods, not a promise',
      accepts: isTarget,
    })
    return target as object
  } catch (error) {
    fakes.noteBroken(name, error)
    throw error
  }
}

function isTarget(value: unknown): boolean {
  return typeof value === 'object' && value !== null && !isPromise(value)
}

function wrap(
  path: string,
  targetOf: () => object,
  settings: FakeSettings,
  immediateKeys: ReadonlySet<string>,
): object {
  const methods = new Map<string, AnyFunction>()
  const methodOf =
    (key: string): AnyFunction =>
    (...args) => {
      const target = targetOf()
      const name = `${path}.${key}`
      const effect: AnyFunction = (...given) =>
        Reflect.apply(Reflect.get(target, key) as AnyFunction, target, given)
      const { fakes } = running
      fakes?.noteWrapper(target, wrapper)
      if (!immediateKeys.has(key))
        return fakes?.call(settings, name, effect, args) ?? (async () => effect(...args))()
      const result = fakes ? fakes.callNow(settings, name, effect, args) : effect(...args)
      return result === target ? wrapper : result
    }
  const wrapper: object = new Proxy(
    {},
    {
      has: (_, key) => key in targetOf(),
      set: (_, key, value) => Reflect.set(targetOf(), key, value),
      get(own, key) {
        // Do not forward the keys that `await`, loggers and test runners read from any object.
        if (typeof key === 'symbol' || key === 'then' || key in own) return Reflect.get(own, key)
        const value: unknown = Reflect.get(targetOf(), key)
        running.fakes?.noteFake(settings.name)
        if (hasMethods(value)) return wrap(`${path}.${key}`, () => value, settings, immediateKeys)
        if (!immediateKeys.has(key))
          running.fakes?.noteEscape(() => instanceIn(value, `${path}.${key}`))
        if (typeof value !== 'function') return value
        if (!methods.has(key)) methods.set(key, methodOf(key))
        return methods.get(key)
      },
    },
  )
  WRAPPERS.add(wrapper)
  return wrapper
}

/**
 * Returns the path of the first class instance with methods within `value`. Ignores dates and
 * bytes.
 */
function instanceIn(value: unknown, path: string, depth = 3): string | undefined {
  if (depth === 0 || !isTarget(value) || WRAPPERS.has(value as object)) return undefined
  if (isDate(value) || ArrayBuffer.isView(value)) return undefined
  if (Array.isArray(value) || isPlainObject(value))
    return Object.entries(value)
      .map(([key, inner]) => instanceIn(inner, `${path}.${key}`, depth - 1))
      .find(Boolean)
  for (
    let one = value as object;
    one && Object.getPrototypeOf(one);
    one = Object.getPrototypeOf(one)
  ) {
    const members = Object.entries(Object.getOwnPropertyDescriptors(one))
    if (
      members.some(([key, member]) => key !== 'constructor' && typeof member.value === 'function')
    )
      return path
  }
  return undefined
}

/** Whether a field is a nested group of methods, as `charges` is in `bank.charges.create`. */
function hasMethods(value: unknown, depth = 3): value is object {
  if (depth === 0 || !isPlainObject(value) || WRAPPERS.has(value)) return false
  return Object.values(value).some((one) => typeof one === 'function' || hasMethods(one, depth - 1))
}

/** Carries calls, answers and callbacks between the processes and the fakes of one run. */
import { crc32 } from 'node:zlib'
import { isError, isPromise } from '../../../../common/base/built-ins.ts'
import { type Random, seededRandom } from '../../../../common/base/seeded-random.ts'
import { toText } from '../../../../common/base/thrown-text.ts'
import type { SimProcess } from '../../cluster/sim-process.ts'
import type { CallFault } from '../../faults/fault.ts'
import type { SimWorld } from '../../sim-world.ts'
import type { NativeTasks } from '../native-tasks.ts'
import { type AnyFunction, copyValue } from './copy-value.ts'
import { outcomeOf } from '../../run-stats/run-stats.ts'
import { statementOf } from './statement.ts'

/** Holds the fakes of the currently running simulation. */
export const running: { fakes: SimFakes | undefined } = { fakes: undefined }

/** The objects that `fake` has returned. */
export const WRAPPERS = new WeakSet<object>()

/** The options of one fake. */
export interface FakeSettings {
  readonly name: string
  readonly latencyMs: number
  readonly faults: readonly CallFault['action'][] | undefined
  readonly error: (() => Error) | undefined
}

/** One call from a process to a fake. */
interface Call {
  readonly process: SimProcess
  readonly settings: FakeSettings
  readonly name: string
  /** The arguments as the trace shows them. */
  readonly args: readonly unknown[]
}

/** A callback invocation in transit from a fake to a process. `run` is set once it has arrived. */
interface Delivery {
  run?: () => void
}

/** The state that the fakes keep for one process. */
interface Client {
  /**
   * Maps each of the process's callbacks to the wrapper that fakes get, so that `off` gets the same
   * wrapper as `on`.
   */
  readonly callbacks: WeakMap<AnyFunction, AnyFunction>
  /**
   * The pending callback invocations, keyed by the fake's name. Each fake's callbacks arrive in
   * order.
   */
  readonly deliveries: Map<string, Delivery[]>
  /** The `reject` function of each unfinished callback invocation, called if the process ends. */
  readonly unfinished: Set<(error: Error) => void>
  /**
   * One random source per method and direction, so that an extra call does not change the latencies
   * of other methods.
   */
  readonly randoms: Map<string, Random>
}

/**
 * The fakes of one run. A fake's code belongs to no process, so crashes and pauses do not stop it.
 */
export class SimFakes {
  /** Maps each callback wrapper that a fake was given to the process that passed the callback. */
  readonly callbackOwners = new WeakMap<object, SimProcess>()
  readonly #world: SimWorld
  readonly #tasks: NativeTasks
  readonly #instances = new Map<string, unknown>()
  readonly #clients = new WeakMap<SimProcess, Client>()
  readonly #wrappers = new WeakMap<object, object>()
  /**
   * Maps the copy of each handle that a process received to its original. A handle is an object
   * with methods, such as a message with `ack`.
   */
  readonly #handles = new WeakMap<object, object>()
  readonly #injected = new WeakSet<object>()
  readonly #hangUps = new WeakSet<object>()
  /** The callbacks that were passed to the fake method that `#run` is calling. */
  #atHand: ReadonlySet<AnyFunction> | undefined

  constructor(world: SimWorld, tasks: NativeTasks) {
    this.#world = world
    this.#tasks = tasks
  }

  instanceOf(name: string, create: () => unknown): unknown {
    if (!this.#instances.has(name)) this.#instances.set(name, this.#tasks.as('fake', create))
    return this.#instances.get(name)
  }

  /** Registers a fake, so that the report can warn if no process calls it. */
  noteFake(name: string): void {
    this.#world.runStats.count('fake', name, 'calls', 0)
  }

  /**
   * Adds a warning that a fake could not be created, because the caller would mistake the error for a
   * failed call.
   */
  noteBroken(fake: string, error: unknown): void {
    const name = `${fake} cannot be created`
    const remedy = 'Fix the function that you pass to fake()'
    this.#world.runStats.suspicions.raise(name, () => ({ name, problem: toText(error), remedy }))
  }

  /**
   * Warns if a process reads a fake's field that holds an unwrapped class instance. Reads from
   * outside a process, as in checks, skip `findPath`.
   */
  noteEscape(findPath: () => string | undefined): void {
    const path = this.#world.microtasks.process && findPath()
    if (path === undefined) return
    const field = path.slice(path.lastIndexOf('.') + 1)
    this.#world.runStats.noteHidden({
      name: `${path} escapes its fake`,
      problem: 'it is an instance of a class, so its calls get no waits, faults or trace events',
      remedy: `Wrap it as { ${field}: fake('${path}', instance) }, and await its methods`,
    })
  }

  /**
   * Registers a fake's wrapper, so that a process gets the wrapper when a method returns `this`.
   */
  noteWrapper(target: object, wrapper: object): void {
    this.#wrappers.set(target, wrapper)
  }

  /** Returns whether an error, or one of its first few causes, was injected by a fault. */
  isInjected(error: unknown, depth = 8): boolean {
    if (depth === 0 || !isError(error)) return false
    return this.#injected.has(error) || this.isInjected(error.cause, depth - 1)
  }

  /** Returns whether an error merely notifies a fake that a process has ended. */
  isHangUp(error: unknown): boolean {
    return this.#hangUps.has(error as object)
  }

  /** Calls a fake's method synchronously, without latency, faults or a trace event. */
  callNow(settings: FakeSettings, name: string, effect: AnyFunction, args: unknown[]): unknown {
    const process = this.#world.microtasks.process as SimProcess | undefined
    this.#world.hints.hasCalled = true
    if (process === undefined) return effect(...args)
    this.#world.runStats.count('fake', settings.name, 'calls')
    const sent = this.#toFake({ process, settings, name, args: [] }, args)
    return this.#tasks.as('fake', () => effect(...sent))
  }

  call(
    settings: FakeSettings,
    name: string,
    effect: AnyFunction,
    args: unknown[],
  ): Promise<unknown> {
    const process = this.#world.microtasks.process as SimProcess | undefined
    const { runStats, hints } = this.#world
    hints.hasCalled = true
    // Do not count calls from the test or its checks, which do not show that the application uses
    // the fake.
    if (this.#tasks.owner !== 'test') runStats.count('fake', settings.name, 'calls')
    if (process === undefined) return new Promise((resolve) => resolve(effect(...args)))
    const call: Call = { process, settings, name, args: shown(args) }
    const site = {}
    Error.captureStackTrace(site)
    return new Promise((resolve, reject) => {
      if (!process.alive) return
      const callbacks = new Set<AnyFunction>()
      const sent = this.#toFake(call, args, callbacks)
      const fail = (outcome: string) => (): void => {
        runStats.count('method', name, outcome)
        reject(this.#errorFor(call, site))
      }
      const answer = (
        outcome: { result: unknown } | { error: string },
        settle: () => void,
      ): void => {
        const { pid } = process
        this.#world.emit({
          atMs: this.#world.nowMs,
          pid,
          type: 'call',
          name,
          args: call.args,
          ...outcome,
        })
        if (process.alive)
          this.#pass(call, 'answer', (isLost) => process.run(isLost ? fail('lost') : settle))
      }
      const statement = statementOf(call.args)
      const onResult = (value: unknown): void => {
        runStats.succeeded(name, statement)
        const received = this.#toProcess(call, value)
        answer({ result: shown(value) }, () => {
          runStats.count('method', name, 'ok')
          resolve(received)
        })
      }
      const onError = (error: unknown): void => {
        runStats.threw(name, error, statement)
        answer({ error: toText(error) }, () => {
          runStats.count('method', name, outcomeOf(error))
          reject(error)
        })
      }
      const takeEffect = (): void =>
        this.#tasks.as('fake', () => this.#run(() => effect(...sent), callbacks, onResult, onError))
      this.#pass(call, 'call', (hasFailed) => {
        if (hasFailed) process.run(fail('failed'))
        // Defer a call with callbacks while its process is paused, because the method may invoke
        // one synchronously.
        else if (callbacks.size > 0) process.run(takeEffect)
        else if (process.alive) takeEffect()
      })
    })
  }

  #run(
    method: () => unknown,
    callbacks: ReadonlySet<AnyFunction>,
    onResult: (value: unknown) => void,
    onError: (error: unknown) => void,
  ): void {
    let result: unknown
    this.#atHand = callbacks
    try {
      result = method()
    } catch (error) {
      return onError(error)
    } finally {
      this.#atHand = undefined
    }
    const isThenable = typeof (result as PromiseLike<unknown> | undefined)?.then === 'function'
    if (isThenable) Promise.resolve(result).then(onResult, onError)
    else onResult(result)
  }

  #pass(call: Call, leg: CallFault['leg'], arrive: (isBroken: boolean) => void): void {
    const { process, settings, name, args } = call
    const { pid, restarts } = process
    const { randoms } = this.#clientOf(process)
    const key = `${leg} ${name}`
    if (!randoms.has(key))
      randoms.set(key, seededRandom(crc32(`${this.#world.seed} ${pid} ${restarts} ${key}`)))
    // Favour short waits, and round them up to whole milliseconds, as diagrams show them.
    const waitMs = Math.ceil((randoms.get(key) as Random)() ** 2 * settings.latencyMs)
    this.#world.calls.pass({ leg, name, pid, args, allowed: settings.faults }, waitMs, arrive)
  }

  #errorFor({ settings, name }: Call, site: { readonly stack?: string }): Error {
    const message = `${name}: the connection was reset (a simulated fault)`
    const error = settings.error?.() ?? Object.assign(new Error(message), { code: 'ECONNRESET' })
    if (!isError(error)) return error
    // Use the stack of the call, so that an unhandled error points to the `await` that lacks a
    // `catch`.
    Reflect.set(error, 'stack', `${toText(error)}${site.stack?.replace(/^.*/, '')}`)
    this.#injected.add(error)
    return error
  }

  #toFake<T>(call: Call, value: T, found?: Set<AnyFunction>): T {
    const { callbacks } = this.#clientOf(call.process)
    return copyValue(value, {
      object: (one) => (WRAPPERS.has(one) ? one : this.#handles.get(one)),
      function: (callback, holder) => {
        const standIn =
          callbacks.get(callback) ?? ((...args) => this.#callBack(call, callback, holder, args))
        callbacks.set(callback, standIn)
        this.callbackOwners.set(standIn, call.process)
        found?.add(callback)
        return standIn
      },
    })
  }

  /**
   * Copies a value from a fake to a process. Functions in it, such as `commit` or `ack`, become
   * methods of the fake.
   */
  #toProcess<T>({ settings }: Call, value: T): T {
    const copied = copyValue(value, {
      object: (one) => (WRAPPERS.has(one) ? one : this.#wrappers.get(one)),
      function: (method, holder, key = /^\w+$/.exec(method.name)?.[0] ?? 'function') => {
        const effect: AnyFunction = (...args) => Reflect.apply(method, holder, args)
        return (...args: unknown[]) => this.call(settings, `${settings.name}.${key}`, effect, args)
      },
    })
    // Remember the originals of objects with methods. The process may pass one back, and the fake
    // may compare it by identity.
    const [originals, copies] = [[value].flat(), [copied].flat()] as [unknown[], unknown[]]
    for (const [index, original] of originals.entries()) {
      const isHandle = Object.values(original ?? {}).some((one) => typeof one === 'function')
      if (isHandle && typeof original === 'object')
        this.#handles.set(copies[index] as object, original as object)
    }
    return copied
  }

  /**
   * Invokes a process's callback for a fake. Returns its result, or a promise that rejects if the
   * process ends first.
   */
  #callBack(call: Call, callback: AnyFunction, holder: unknown, args: unknown[]): unknown {
    if (running.fakes !== this) return undefined
    const { process, settings, name } = call
    const received = this.#toProcess(call, args)
    const run = (): unknown => Reflect.apply(callback, holder, received)
    // Run the callback immediately if the method invokes it synchronously, as for a predicate or a
    // transaction body.
    if (this.#atHand?.has(callback) === true) {
      const result = process.runAs(run)
      if (!isPromise(result)) return this.#toFake(call, result)
      return this.#finished(call, (resolve) => resolve(result))
    }
    const event = { pid: process.pid, type: 'callback', name, args: shown(args) } as const
    return this.#finished(call, (resolve) => {
      const { deliveries } = this.#clientOf(process)
      const queue = deliveries.get(settings.name) ?? []
      const delivery: Delivery = {}
      deliveries.set(settings.name, queue)
      queue.push(delivery)
      const deliver = (): void => {
        this.#world.emit({ atMs: this.#world.nowMs, ...event })
        resolve(new Promise((done) => done(run())))
      }
      this.#pass(call, 'callback', () => {
        delivery.run = deliver
        process.run(() => {
          while (process.alive && queue[0]?.run !== undefined) queue.shift()?.run?.()
        })
      })
    })
  }

  /**
   * Returns a promise for a callback's result. The process owns the promise, so a rejection that
   * the fake ignores is attributed to the process.
   */
  #finished(call: Call, start: (resolve: (result: unknown) => void) => void): Promise<unknown> {
    const { process } = call
    const { unfinished } = this.#clientOf(process)
    return process.runAs(
      () =>
        new Promise((resolve, reject) => {
          unfinished.add(reject)
          if (!process.alive) return this.#hangUp(process)
          start((result) => {
            void Promise.resolve(result)
              .then(
                (value) => process.alive && resolve(this.#toFake(call, value)),
                (error) => {
                  if (!process.alive) return
                  this.#world.runStats.noteError(`a callback of ${call.name}`, error)
                  reject(error)
                },
              )
              .then(() => process.alive && unfinished.delete(reject))
          })
        }),
    )
  }

  /** Rejects the unfinished callbacks of a process that has ended, as a closed connection would. */
  #hangUp(process: SimProcess): void {
    const { clock } = this.#world
    const { unfinished } = this.#clientOf(process)
    // Wait 1 ms, or a queue that redelivers after each failure would never let time pass.
    clock.at(clock.nowMs + 1, () => {
      const error = Object.assign(new Error(`process ${process.pid} has ended`), {
        code: 'ECONNRESET',
      })
      this.#hangUps.add(error)
      for (const reject of unfinished) reject(error)
      unfinished.clear()
    })
  }

  #clientOf(process: SimProcess): Client {
    let client = this.#clients.get(process)
    if (client !== undefined) return client
    client = {
      callbacks: new WeakMap(),
      deliveries: new Map(),
      unfinished: new Set(),
      randoms: new Map(),
    }
    this.#clients.set(process, client)
    process.onEnd(() => this.#hangUp(process))
    return client
  }
}

/** Returns a snapshot of a value for the trace. */
function shown<T>(value: T): T {
  return copyValue(value, {
    function: () => '[function]',
    object: (one) => (WRAPPERS.has(one) ? '[fake]' : undefined),
  })
}

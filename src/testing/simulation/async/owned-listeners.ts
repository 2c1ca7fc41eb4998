/** Makes a listener of an `EventEmitter` or a `Subject` run as the process that added it. */
import { EventEmitter } from 'node:events'
import { type Observer, Subject } from 'rxjs'
import type { SimProcess } from '../cluster/sim-process.ts'
import type { Replacements } from '../time/replacements.ts'
import type { NativeTasks, Owner } from './native-tasks.ts'

type Listener = (this: unknown, ...args: unknown[]) => unknown
type Add = (this: EventEmitter, event: string | symbol, listener: Listener) => EventEmitter

/**
 * Binds each listener to the process that adds it. Otherwise, a listener would run as the emitting
 * process, and would survive the crash of its own.
 * @param callbackOwners maps each callback wrapper that a fake holds to the process that passed the
 *   callback
 */
export function ownListeners(
  replacements: Replacements,
  tasks: NativeTasks,
  callbackOwners: WeakMap<object, SimProcess>,
): void {
  const removals = new Set<() => void>()
  let isOver = false
  replacements.onRestore(() => {
    isOver = true
    for (const remove of removals) remove()
  })
  /**
   * While a `Subject` listener of the test or of a fake is running, the owner (usually a process)
   * that emitted the value.
   */
  let host: Owner | undefined
  const adder = (): SimProcess | undefined => {
    const { owner } = tasks
    return typeof owner === 'string' || owner === host ? undefined : (owner as SimProcess)
  }
  const runAs = (process: SimProcess | undefined, work: () => unknown): unknown => {
    if (isOver) return process === undefined ? work() : undefined
    const previous = host
    // Do not attribute the subscriptions made by a test's listener, as in `groupBy`, to the
    // emitting process. They must survive its crash.
    host = process === undefined ? tasks.owner : undefined
    try {
      return process === undefined || tasks.owner === process ? work() : process.run(work)
    } finally {
      host = previous
    }
  }
  const { prototype } = EventEmitter
  const { removeListener } = prototype
  /**
   * The wrappers created here. `once` calls `on` with its wrapper, which must not be wrapped again.
   */
  const wrapped = new WeakSet<Listener>()
  const adding = (add: Add, key: string, isOnce = /once/i.test(key)): Add =>
    function (event, listener) {
      const direct = adder()
      const process = direct ?? callbackOwners.get(listener)
      if (process === undefined || typeof listener !== 'function' || wrapped.has(listener))
        return add.call(this, event, listener)
      const remove = (): void => {
        if (removals.delete(remove)) removeListener.call(this, event, own)
      }
      const own: Listener = (...args) => {
        if (isOnce && !removals.delete(remove)) return undefined
        if (isOnce) this.removeListener(event, own)
        const call = (): unknown => listener.apply(this, args)
        return direct === undefined ? call() : runAs(process, call)
      }
      // Set `listener`, so that `off` and `listeners` find the original function, as they do for
      // `once`.
      wrapped.add(Object.assign(own, { listener }))
      removals.add(remove)
      process.onEnd(remove)
      if (!isOnce) return add.call(this, event, own)
      return this[key === 'once' ? 'on' : 'prependListener'](event, own)
    }
  for (const key of ['on', 'addListener', 'prependListener', 'once', 'prependOnceListener'])
    replacements.replace(prototype, key, (add) => adding(add as Add, key))
  replacements.replace(
    Subject.prototype,
    '_innerSubscribe',
    (subscribe) =>
      function (this: Subject<unknown>, observer: Observer<unknown>): unknown {
        const process = adder()
        return (subscribe as Listener).call(this, {
          next: (value: unknown) => runAs(process, () => observer.next(value)),
          error: (error: unknown) => runAs(process, () => observer.error(error)),
          complete: () => runAs(process, () => observer.complete()),
        })
      },
  )
}

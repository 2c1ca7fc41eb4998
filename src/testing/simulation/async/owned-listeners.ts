/** Makes a listener of an `EventEmitter` or a `Subject` run as the process that added it. */
import { EventEmitter } from 'node:events'
import { type Observer, Subject } from 'rxjs'
import type { SimProcess } from '../cluster/sim-process.ts'
import type { Replacements } from '../time/replacements.ts'
import type { NativeTasks, Owner } from './native-tasks.ts'

type Listener = (this: unknown, ...args: unknown[]) => unknown
type Add = (this: EventEmitter, event: string | symbol, listener: Listener) => EventEmitter

/**
 * A listener otherwise runs as whoever emits, and so outlives the crash of its own process.
 *
 * @param callbackOwners the process of each function that a fake holds in its place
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
  /** The process that has called the listener of the test or of a fake that is running. */
  let host: Owner | undefined
  const adder = (): SimProcess | undefined => {
    const { owner } = tasks
    return typeof owner === 'string' || owner === host ? undefined : (owner as SimProcess)
  }
  const runAs = (process: SimProcess | undefined, work: () => unknown): unknown => {
    if (isOver) return process === undefined ? work() : undefined
    const previous = host
    // What a listener of the test subscribes to, as `groupBy` does, must outlive that process.
    host = process === undefined ? tasks.owner : undefined
    try {
      return process === undefined || tasks.owner === process ? work() : process.run(work)
    } finally {
      host = previous
    }
  }
  const { prototype } = EventEmitter
  const { removeListener } = prototype
  /** Listeners that are wrapped already; `once` passes its own to `on`. */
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
      // `off` and `listeners` look through this field, as they do for `once`.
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

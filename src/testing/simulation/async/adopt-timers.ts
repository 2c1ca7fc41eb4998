/** Moves the timers of Node.js to the clock of the simulated process that sets them. */
import { AsyncResource } from 'node:async_hooks'
import type { RxTime } from '../time/rx-time.ts'
import type { NativeTasks } from './native-tasks.ts'
import { type NativeTimer, nativeTimer } from './node-internals.ts'

/** Binds `work` to the current `AsyncLocalStorage` context, as a real timer would. */
export function inThisContext(work: () => void): () => void {
  const context = new AsyncResource('rx-cluster')
  return () => context.runInAsyncScope(work)
}

/** The number of chained `setImmediate` calls that take no virtual time. */
const FREE_TURNS = 1_000
/**
 * Beyond `FREE_TURNS`, each chained immediate takes virtual time, from 1 µs up to 1 ms, doubling at
 * this interval.
 */
const TURNS_PER_DOUBLING = 2_000

/**
 * Runs Node.js timers on virtual time. Each real timer stays set until it is released, but cannot
 * fire, because the event loop does not turn during a run.
 */
export class AdoptedTimers {
  readonly #set = new Set<NativeTimer>()
  readonly #time: RxTime
  readonly #tasks: NativeTasks
  /** The number of chained immediates that led to the current event. */
  #turns = 0

  constructor(time: RxTime, tasks: NativeTasks) {
    this.#time = time
    this.#tasks = tasks
  }

  adopt(type: 'Timeout' | 'Immediate', resource: object): void {
    const timer = nativeTimer(type, resource)
    const { owner } = this.#tasks
    const call = inThisContext(timer.call)
    const turns = type === 'Immediate' ? this.#turns + 1 : 0
    // Let long chains of immediates take time, or a loop that only yields would starve all timers.
    const turnMs = Math.min(1, 0.001 * 2 ** Math.floor(turns / TURNS_PER_DOUBLING))
    const delayMs = turns > FREE_TURNS ? turnMs : timer.delayMs
    let hasId = false
    let due: { cancel(): void } | undefined
    const isWanted = (): boolean => {
      if (timer.isCleared()) this.#set.delete(timer)
      return !timer.isCleared()
    }
    const fire = (): void => {
      due = undefined
      this.#turns = turns
      // Keep the real timer if its numeric id was read. Node.js forgets the id of a released timer,
      // but the caller may still refresh the timer and then clear it by that id.
      if (!timer.repeats && !hasId && this.#set.delete(timer)) timer.release()
      try {
        call()
      } finally {
        if (timer.repeats && due === undefined) start()
      }
    }
    const start = (): object => {
      due?.cancel()
      if (isWanted()) due = this.#tasks.as(owner, () => this.#time.after(delayMs, fire, isWanted))
      return resource
    }
    if (type === 'Timeout') {
      const toId = Reflect.get(resource, Symbol.toPrimitive) as () => number
      Object.defineProperties(resource, {
        refresh: { value: start },
        [Symbol.toPrimitive]: { value: () => ((hasId = true), toId.call(resource)) },
      })
    }
    this.#set.add(timer)
    start()
  }

  onEventEnd(): void {
    this.#turns = 0
  }

  /** Takes all remaining timers off the real clock. */
  release(): void {
    for (const timer of this.#set) timer.release()
    this.#set.clear()
  }
}

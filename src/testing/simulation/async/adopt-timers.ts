/** Moves the timers of Node.js to the clock of the simulated process that sets them. */
import { AsyncResource } from 'node:async_hooks'
import type { RxTime } from '../time/rx-time.ts'
import type { NativeTasks } from './native-tasks.ts'
import { type NativeTimer, nativeTimer } from './node-internals.ts'

/** Returns `work`, bound to the stores of every `AsyncLocalStorage`, as a real timer would be. */
export function inThisContext(work: () => void): () => void {
  const context = new AsyncResource('rx-cluster')
  return () => context.runInAsyncScope(work)
}

/** A real timer stays set until it is released, but cannot fire while the event loop stands still. */
export class AdoptedTimers {
  readonly #set = new Set<NativeTimer>()
  readonly #time: RxTime
  readonly #tasks: NativeTasks

  constructor(time: RxTime, tasks: NativeTasks) {
    this.#time = time
    this.#tasks = tasks
  }

  adopt(type: 'Timeout' | 'Immediate', resource: object): void {
    const timer = nativeTimer(type, resource)
    const { owner } = this.#tasks
    const call = inThisContext(timer.call)
    let due: { cancel(): void } | undefined
    const isWanted = (): boolean => {
      if (timer.isCleared()) this.#set.delete(timer)
      return !timer.isCleared()
    }
    const fire = (): void => {
      due = undefined
      if (!timer.repeats && this.#set.delete(timer)) timer.release()
      try {
        call()
      } finally {
        if (timer.repeats && due === undefined) start()
      }
    }
    const start = (): object => {
      due?.cancel()
      if (isWanted())
        due = this.#tasks.as(owner, () => this.#time.after(timer.delayMs, fire, isWanted))
      return resource
    }
    if (type === 'Timeout') Object.defineProperty(resource, 'refresh', { value: start })
    this.#set.add(timer)
    start()
  }

  /** Takes all remaining timers off the real clock. */
  release(): void {
    for (const timer of this.#set) timer.release()
    this.#set.clear()
  }
}

/**
 * The real timers and clock of Node.js, unaffected by a test runner's fake timers.
 *
 * Fake timers temporarily replace the globals, but I/O must keep working meanwhile. So this module
 * captures the functions at import. It takes the timers from `node:timers`, which has the real ones
 * even if the globals were replaced earlier.
 */
import { performance } from 'node:perf_hooks'
import { clearTimeout, setImmediate, setInterval, setTimeout } from 'node:timers'
import { type SchedulerAction, type SchedulerLike, Subscription, type TeardownLogic } from 'rxjs'

const { queueMicrotask } = globalThis

/** The real timer and clock functions, which fake timers do not replace. */
export const runtime = {
  setTimeout,
  clearTimeout,
  setImmediate,
  setInterval,
  queueMicrotask,
  nextTick: process.nextTick,
  /** When the process started, in milliseconds since 1970. */
  startedAtMs: performance.timeOrigin,
  /** Returns the milliseconds since the process started. */
  nowMs: performance.now.bind(performance),
}

type ActionWork<T> = (this: SchedulerAction<T>, state?: T) => void

/** Like `asyncScheduler`, but it ignores fake timers, and its `now()` is monotonic. */
export const runtimeScheduler: SchedulerLike = {
  now: runtime.nowMs,
  schedule: <T>(work: ActionWork<T>, delay = 0, state?: T): Subscription =>
    new RuntimeAction(work).schedule(state, delay),
}

/**
 * A scheduler action that wraps a `Subscription` instead of extending it. RxJS's constructors run
 * for every subclass, and a fifth class would exceed V8's inline cache of four shapes. That would
 * slow down every subscription in the process by 10%.
 */
class RuntimeAction<T> {
  readonly #work: ActionWork<T>
  readonly #subscription = new Subscription(() => this.#cancel())
  #state: T | undefined
  #timer: NodeJS.Timeout | undefined

  constructor(work: ActionWork<T>) {
    this.#work = work
  }

  get closed(): boolean {
    return this.#subscription.closed
  }

  schedule(state?: T, delay = 0): Subscription {
    if (this.closed) return this.#subscription
    this.#state = state
    runtime.clearTimeout(this.#timer)
    this.#timer = runtime.setTimeout(fire, delay, this)
    return this.#subscription
  }

  add(teardown: TeardownLogic): void {
    this.#subscription.add(teardown)
  }

  remove(teardown: Exclude<TeardownLogic, void>): void {
    this.#subscription.remove(teardown)
  }

  unsubscribe(): void {
    this.#subscription.unsubscribe()
  }

  run(): void {
    this.#timer = undefined
    try {
      this.#work.call(this as unknown as SchedulerAction<T>, this.#state)
    } finally {
      if (this.#timer === undefined) this.unsubscribe()
    }
  }

  #cancel(): void {
    runtime.clearTimeout(this.#timer)
    this.#timer = undefined
    this.#state = undefined
  }
}

function fire(action: { run(): void }): void {
  action.run()
}

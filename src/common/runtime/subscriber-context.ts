/**
 * Propagates the `AsyncLocalStorage` context, including the active tracing span, from the call of
 * `subscribe` to the subscriber's callbacks.
 *
 * Before Node.js 24, a store is a property of the running `AsyncResource`, and `enterWith`
 * overwrites it. Whatever runs next in that resource would inherit the store, so user code runs in
 * a copy of the captured resource.
 */
import { AsyncResource } from 'node:async_hooks'
import {
  Observable,
  type Observer,
  type Subscriber,
  type Subscription,
  type TeardownLogic,
} from 'rxjs'
import type { LateGuard } from './late-subscriptions.ts'

/** An async context that was captured for later use. */
export interface Context {
  /**
   * Runs `work` in a fresh copy of the context, so that an `enterWith` in it does not affect other
   * runs.
   */
  runInAsyncScope(work: () => void): void
}

/**
 * Delivers each notification in a fresh copy of the async context in which `subscribe` was called.
 */
export function inSubscriberContext<T>(source: Observable<T>): Observable<T> {
  return new Observable((subscriber) => {
    source.subscribe(new ContextSubscriber(subscriber))
  })
}

/** Delivers each value in a copy of the async context in which the source emits it. */
export function inCopiedContext<T>(source: Observable<T>): Observable<T> {
  return new Observable((subscriber) => {
    const copying = new ContextSubscriber(subscriber)
    copying.next = (value) => copyOfCurrent().runInAsyncScope(subscriber.next, subscriber, value)
    source.subscribe(copying)
  })
}

/**
 * Counts and times calls. Each `start` is followed by exactly one of `succeed`, `fail` and
 * `cancel`.
 */
export interface CallCounter {
  start(): number
  succeed(startMs: number): void
  fail(startMs: number, error: unknown): void
  cancel(startMs: number): void
}

/**
 * Like `inSubscriberContext` followed by `map`, but in one step.
 *
 * @param counter counts each subscription as a call that ends with its first value
 * @param guard protects the source against resubscription loops
 */
export function mapInSubscriberContext<T, R>(
  source: Observable<T>,
  project: (value: T) => R,
  counter?: CallCounter,
  guard?: LateGuard,
): Observable<R> {
  return new Observable((subscriber) => {
    const mapping = new MappingSubscriber(subscriber, project, counter)
    if (guard === undefined) source.subscribe(mapping)
    else guard.subscribe(source, mapping as unknown as Subscriber<T>)
    return mapping
  })
}

/**
 * The key of an optional method that subscribes to a source without capturing the async context.
 */
export const SUBSCRIBE_BARE = Symbol('subscribeBare')

/**
 * Subscribes a callback without capturing the async context, if the source supports that. It halves
 * the cost.
 */
export function subscribeBare<T>(
  source: Observable<T> & { [SUBSCRIBE_BARE]?(next: (value: T) => void): Subscription },
  next: (value: T) => void,
): Subscription {
  return source[SUBSCRIBE_BARE]?.(next) ?? source.subscribe(next)
}

/** Captures the current async context, for work that a shared callback runs later. */
export function currentContext(): Context {
  return new CapturedContext()
}

/** Captures the current async context for a single run, which needs no further copy. */
export function contextForOneRun(): Context {
  return copyOfCurrent()
}

/**
 * A `Context` that just calls `work`, for work that needs no particular async context, or sets its
 * own.
 */
export const ANY_CONTEXT: Context = { runInAsyncScope: (work) => work() }

/**
 * After this many runs, a context switches to one reusable copy. Creating that costs as much as 64
 * single-use copies, and most contexts run only once or twice.
 */
const SINGLE_COPIES_MAX = 64

const copyOfCurrent = (): AsyncResource => new AsyncResource('rx-cluster')

/** Captures the async context at construction, and runs any number of callbacks in copies of it. */
export class CapturedContext implements Context {
  readonly #original = copyOfCurrent()
  #singleCopies = 0
  #reusable: ReusableCopy | undefined = undefined

  runInAsyncScope(work: () => void): void {
    this.call(work, undefined, undefined)
  }

  /**
   * Like `runInAsyncScope`, but takes `this` and an argument, so that the caller need not allocate
   * a closure.
   */
  call<This, T>(work: (this: This, value: T) => void, self: This, value: T): void {
    const reusable = this.#reusable
    if (reusable !== undefined && !reusable.isRunning) return reusable.call(work, self, value)
    if (reusable === undefined && ++this.#singleCopies === SINGLE_COPIES_MAX) {
      const copy = this.#original.runInAsyncScope(copyOfCurrent)
      if (hasOnlyPlainStores(copy)) this.#reusable = new ReusableCopy(copy)
    }
    this.#original.runInAsyncScope(copyOfCurrent).runInAsyncScope(work, self, value)
  }

  /**
   * Runs the final callback in the captured context itself. No copy is needed, because no later run
   * could inherit its changes.
   */
  runLast(work: () => void): void {
    this.#original.runInAsyncScope(work)
  }
}

/**
 * A wrapper that calls a subscriber in its captured async context. It is duck-typed, because RxJS
 * accepts any object with these members. A real `Subscriber` would add a subscription and three
 * calls, and a subclass would slow down RxJS, as `runtime.ts` explains.
 */
class ContextSubscriber<T> extends CapturedContext implements Observer<T> {
  readonly #subscriber: Subscriber<T>

  constructor(subscriber: Subscriber<T>) {
    super()
    this.#subscriber = subscriber
  }

  get closed(): boolean {
    return this.#subscriber.closed
  }

  next(value: T): void {
    this.call(this.#subscriber.next, this.#subscriber, value)
  }

  error(error: unknown): void {
    this.runLast(() => this.#subscriber.error(error))
  }

  complete(): void {
    this.runLast(() => this.#subscriber.complete())
  }

  add(teardown: TeardownLogic): void {
    if (teardown !== this) this.#subscriber.add(teardown)
  }

  remove(teardown: Exclude<TeardownLogic, void>): void {
    this.#subscriber.remove(teardown)
  }

  unsubscribe(): void {
    this.#subscriber.unsubscribe()
  }
}

class MappingSubscriber<T, R> extends ContextSubscriber<unknown> {
  readonly #target: Subscriber<R>
  readonly #project: (value: T) => R
  readonly #startMs: number
  /**
   * The counter to report the call's outcome to. It is cleared once the outcome has been reported.
   */
  #counter: CallCounter | undefined

  constructor(subscriber: Subscriber<R>, project: (value: T) => R, counter?: CallCounter) {
    super(subscriber)
    this.#target = subscriber
    this.#project = project
    this.#counter = counter
    this.#startMs = counter?.start() ?? 0
  }

  override next(value: T): void {
    if (!this.#target.closed) this.call(this.#emit, this, value)
  }

  override error(error: unknown): void {
    this.#take()?.fail(this.#startMs, error)
    super.error(error)
  }

  override unsubscribe(): void {
    this.#take()?.cancel(this.#startMs)
    super.unsubscribe()
  }

  #emit(value: T): void {
    try {
      const result = this.#project(value)
      this.#take()?.succeed(this.#startMs)
      this.#target.next(result)
    } catch (error) {
      this.#take()?.fail(this.#startMs, error)
      this.#target.error(error)
    }
  }

  #take(): CallCounter | undefined {
    const counter = this.#counter
    this.#counter = undefined
    return counter
  }
}

/**
 * The symbols that Node.js puts on an `AsyncResource` for its own bookkeeping. They are not
 * `AsyncLocalStorage` stores, and never change.
 */
const BOOKKEEPING = new Set(['async_id_symbol', 'trigger_async_id_symbol', 'context_frame'])

type Stores = Record<PropertyKey, unknown>

/**
 * Returns whether a resource's `AsyncLocalStorage` stores can be reset by restoring its properties.
 * They cannot on Node.js 24 with `--no-async-context-frame`, which keeps all stores in one mutable
 * object.
 */
function hasOnlyPlainStores(resource: AsyncResource): boolean {
  return Object.getOwnPropertySymbols(resource).every(
    ({ description = '' }) => description === 'kResourceStore' || BOOKKEEPING.has(description),
  )
}

/**
 * A copy of an async context that is reused, by resetting its stores after each run. A new copy for
 * each message would cost 0.2 µs, half as much as the message itself. The stores are listed only
 * once, because listing them costs even more.
 */
class ReusableCopy {
  isRunning = false
  readonly #resource: AsyncResource
  /**
   * The `AsyncLocalStorage` stores to restore after each run. The list is empty if the process uses
   * none, and by default from Node.js 24 on.
   */
  readonly #stores: { readonly key: PropertyKey; readonly store: unknown }[]

  constructor(resource: AsyncResource) {
    this.#resource = resource
    this.#stores = Object.getOwnPropertySymbols(resource)
      .filter(({ description = '' }) => !BOOKKEEPING.has(description))
      .map((key) => ({ key, store: (resource as unknown as Stores)[key] }))
    ReusableCopy.#owners.set(resource, this)
    Object.setPrototypeOf(resource, ReusableCopy.#watching)
  }

  static readonly #owners = new WeakMap<object, ReusableCopy>()
  /**
   * A prototype that detects new stores. An `AsyncLocalStorage` that is first used later adds a
   * property to the resource, and that assignment reaches this proxy's `set` trap.
   */
  static readonly #watching: object = Object.create(
    new Proxy(AsyncResource.prototype, {
      set: (prototype, key, store, resource: object) => {
        const owner = ReusableCopy.#owners.get(resource)
        if (owner !== undefined) owner.#stores.push({ key, store: undefined })
        return Reflect.set(prototype, key, store, resource)
      },
    }),
    // Copy the methods here, so that calling them bypasses the proxy.
    Object.getOwnPropertyDescriptors(AsyncResource.prototype),
  )

  call<This, T>(work: (this: This, value: T) => void, self: This, value: T): void {
    this.isRunning = true
    try {
      this.#resource.runInAsyncScope(work, self, value)
    } finally {
      this.isRunning = false
      if (this.#stores.length > 0) this.#restore()
    }
  }

  #restore(): void {
    for (const { key, store } of this.#stores) (this.#resource as unknown as Stores)[key] = store
  }
}

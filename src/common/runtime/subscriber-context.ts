/**
 * Carries `AsyncLocalStorage`, and with it the active span, from a subscription to its values.
 *
 * Before Node.js 24, a store is a property of the running `AsyncResource`, and `enterWith` overwrites
 * it. Whatever runs next in that resource would inherit the store, so user code runs in a copy
 * of the resource that holds a context.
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

/** A context that was captured for later. */
export interface Context {
  /** Runs `work` in a clean copy of the context: what it enters reaches no other run. */
  runInAsyncScope(work: () => void): void
}

/** Emits each notification in a clean copy of the context of the subscription. */
export function inSubscriberContext<T>(source: Observable<T>): Observable<T> {
  return new Observable((subscriber) => {
    source.subscribe(new ContextSubscriber(subscriber))
  })
}

/** Emits each value in a copy of the context in which the source emits it. */
export function inCopiedContext<T>(source: Observable<T>): Observable<T> {
  return new Observable((subscriber) => {
    const copying = new ContextSubscriber(subscriber)
    copying.next = (value) => copyOfCurrent().runInAsyncScope(subscriber.next, subscriber, value)
    source.subscribe(copying)
  })
}

/** Counts and times calls. Each `start` is followed by one of the others. */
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
 * @param guard is applied to the source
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

/** The method by which a source that carries contexts can be subscribed to without one. */
export const SUBSCRIBE_BARE = Symbol('subscribeBare')

/** Subscribes a callback that needs no context, at half the cost. */
export function subscribeBare<T>(
  source: Observable<T> & { [SUBSCRIBE_BARE]?(next: (value: T) => void): Subscription },
  next: (value: T) => void,
): Subscription {
  return source[SUBSCRIBE_BARE]?.(next) ?? source.subscribe(next)
}

/** Returns the present context, for work that a shared callback runs later. */
export function currentContext(): Context {
  return new CapturedContext()
}

/** Returns the present context for exactly one run, which therefore needs no copy. */
export function contextForOneRun(): Context {
  return copyOfCurrent()
}

/** For work that needs no particular context, or enters one itself. */
export const ANY_CONTEXT: Context = { runInAsyncScope: (work) => work() }

/** A reusable copy costs as much as this many single ones, and most contexts run once or twice. */
const SINGLE_COPIES_MAX = 64

const copyOfCurrent = (): AsyncResource => new AsyncResource('rx-cluster')

/** The present context, for any number of runs. */
export class CapturedContext implements Context {
  readonly #original = copyOfCurrent()
  #singleCopies = 0
  #reusable: ReusableCopy | undefined = undefined

  runInAsyncScope(work: () => void): void {
    this.call(work, undefined, undefined)
  }

  /** Needs no closure. */
  call<This, T>(work: (this: This, value: T) => void, self: This, value: T): void {
    const reusable = this.#reusable
    if (reusable !== undefined && !reusable.isRunning) return reusable.call(work, self, value)
    if (reusable === undefined && ++this.#singleCopies === SINGLE_COPIES_MAX) {
      const copy = this.#original.runInAsyncScope(copyOfCurrent)
      if (hasOnlyPlainStores(copy)) this.#reusable = new ReusableCopy(copy)
    }
    this.#original.runInAsyncScope(copyOfCurrent).runInAsyncScope(work, self, value)
  }

  /** No run follows that could inherit anything. */
  runLast(work: () => void): void {
    this.#original.runInAsyncScope(work)
  }
}

/**
 * Stands in for a subscriber: RxJS takes any object with these members for one. A real one would add
 * a subscription and three calls, and a subclass would slow down RxJS, as `runtime.ts` explains.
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
  /** Undefined once the call has been counted. */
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

/** The properties of a resource that are no stores, and never change. */
const BOOKKEEPING = new Set(['async_id_symbol', 'trigger_async_id_symbol', 'context_frame'])

type Stores = Record<PropertyKey, unknown>

/**
 * Returns whether putting back the properties of a resource puts back its stores. That is not so on
 * Node.js 24 with `--no-async-context-frame`, which keeps them all in one object and changes that.
 */
function hasOnlyPlainStores(resource: AsyncResource): boolean {
  return Object.getOwnPropertySymbols(resource).every(
    ({ description = '' }) => description === 'kResourceStore' || BOOKKEEPING.has(description),
  )
}

/**
 * A copy whose stores are put back after each run. A new copy for each message would cost 0.2 µs,
 * half as much as the message, and listing the properties of this one even more.
 */
class ReusableCopy {
  isRunning = false
  readonly #resource: AsyncResource
  /** Empty in a process without `AsyncLocalStorage`, and by default from Node.js 24 on. */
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
  /** A storage that is first used later adds a property, and that assignment asks the prototype. */
  static readonly #watching: object = Object.create(
    new Proxy(AsyncResource.prototype, {
      set: (prototype, key, store, resource: object) => {
        const owner = ReusableCopy.#owners.get(resource)
        if (owner !== undefined) owner.#stores.push({ key, store: undefined })
        return Reflect.set(prototype, key, store, resource)
      },
    }),
    // Calls must not pass through the proxy.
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

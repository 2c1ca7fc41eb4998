/** A BehaviorSubject whose value is computed only when it is read or subscribed to. */
import { BehaviorSubject, Observable, type Observer, Subscription } from 'rxjs'
import { hasObserver } from './has-observer.ts'
import { SUBSCRIBE_BARE, inSubscriberContext } from '../../common/runtime/subscriber-context.ts'

/**
 * A BehaviorSubject that may go stale while it has no subscribers. In that state, it calls
 * `refresh` before each read or subscription.
 */
export class LazySubject<T> extends BehaviorSubject<T> {
  readonly #refresh: () => void

  /** @param refresh a callback that must call `next` if the value is out of date */
  constructor(value: T, refresh: () => void) {
    super(value)
    this.#refresh = refresh
  }

  override getValue(): T {
    if (!this.observed) this.#refresh()
    return super.getValue()
  }

  override subscribe(observer?: Partial<Observer<T>> | ((value: T) => void)): Subscription
  /** @deprecated Pass an observer instead of separate callbacks, as RxJS recommends. */
  override subscribe(
    next?: ((value: T) => void) | null,
    error?: ((error: unknown) => void) | null,
    complete?: (() => void) | null,
  ): Subscription
  override subscribe(...args: unknown[]): Subscription {
    if (!hasObserver(args)) return Subscription.EMPTY
    if (!this.observed) this.#refresh()
    const values = new Observable<T>((subscriber) => super.subscribe(subscriber))
    return inSubscriberContext(values).subscribe(...(args as [Partial<Observer<T>>]))
  }

  [SUBSCRIBE_BARE](next: (value: T) => void): Subscription {
    if (!this.observed) this.#refresh()
    return super.subscribe(next)
  }
}

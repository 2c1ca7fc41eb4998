/** Carries `AsyncLocalStorage`, and with it the active span, from a subscription to its values. */
import { AsyncResource } from 'node:async_hooks'
import { Observable } from 'rxjs'

/** Emits in the context of the subscription, instead of that of whatever read the socket. */
export function inSubscriberContext<T>(source: Observable<T>): Observable<T> {
  return new Observable((subscriber) => {
    const scope = new AsyncResource('rx-cluster')
    return source.subscribe({
      next: (value) => scope.runInAsyncScope(() => subscriber.next(value)),
      error: (error: unknown) => scope.runInAsyncScope(() => subscriber.error(error)),
      complete: () => scope.runInAsyncScope(() => subscriber.complete()),
    })
  })
}

/** Returns the present context, for work that a shared callback runs later. */
export function currentContext(): { runInAsyncScope(work: () => void): void } {
  return new AsyncResource('rx-cluster')
}

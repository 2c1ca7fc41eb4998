/** How a cancellation reaches a handler and its interceptors. */
// A namespace import, because only recent Nest releases export `getHandlerObservableNotifier`.
import * as contexts from '@nestjs/microservices/context/rpc-context-creator.js'
import { Observable, type Subscription, switchMap, takeUntil, takeWhile } from 'rxjs'

/**
 * Ends a handler's result when `call` is unsubscribed. A promise cannot be cancelled, so the
 * interceptors around one stay subscribed until it settles: they may have a transaction to end.
 */
export function untilCancelled(
  result: Observable<unknown>,
  call: Subscription,
  context: object,
): Observable<unknown> {
  // `takeUntil` also stops a source that emits before `subscribe` returns.
  const cancelled = new Observable<void>((one) => call.add(() => one.next()))
  const returnedObservable = contexts.getHandlerObservableNotifier?.(context)
  if (returnedObservable === undefined || call.closed) return result.pipe(takeUntil(cancelled))
  return result.pipe(
    takeUntil(returnedObservable.pipe(switchMap(() => cancelled))),
    // After a cancellation, stop at any value but the first: an interceptor may turn a promise's
    // value into an endless stream.
    takeWhile((_, index) => index === 0 || !call.closed),
  )
}

/** Lets async code await an Observable. */
import { type Observable, lastValueFrom } from 'rxjs'

/** Adds `then`: the first `await` subscribes, and each gets the last value. */
export function awaitable<T>(source: Observable<T>): Observable<T> & PromiseLike<T> {
  let promise: Promise<T> | undefined
  const then: PromiseLike<T>['then'] = (onValue, onError) =>
    (promise ??= lastValueFrom(source, { defaultValue: undefined as T })).then(onValue, onError)
  return Object.assign(source, { then })
}

/** Returns whether `await` would wait for a value. */
export function isPromiseLike(value: unknown): value is PromiseLike<unknown> {
  return typeof (value as Partial<PromiseLike<unknown>> | null | undefined)?.then === 'function'
}

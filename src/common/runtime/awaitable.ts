/** Lets async code await an Observable. */
import { type Observable, lastValueFrom } from 'rxjs'
import { marked } from './awaited-calls.ts'

/**
 * Adds `then`, `catch` and `finally` to an Observable. The first `await` subscribes, and every
 * `await` gets the last value. The result of `pipe` is not awaitable.
 */
export function awaitable<T>(name: string, source: Observable<T>): Observable<T> & PromiseLike<T> {
  let promise: Promise<T> | undefined
  const started = (): Promise<T> =>
    (promise ??= lastValueFrom(source, { defaultValue: undefined as T }))
  const methods: Pick<Promise<T>, 'then' | 'catch' | 'finally'> = {
    then: (onValue, onError) => started().then(onValue, onError),
    catch: (onError) => started().catch(onError),
    finally: (onSettled) => started().finally(onSettled),
  }
  return Object.assign(marked(`the pipe of ${name}`, source), methods)
}

/** Converts what a handler returns to an Observable of replies. */
import { Observable, defer, finalize, from, of } from 'rxjs'
import type { BehaviorSubject, ObservableInput } from 'rxjs'
import { isMap } from '../base/built-ins.ts'
import { isObject } from '../base/fields.ts'
import { excuse } from '../runtime/awaited-calls.ts'
import { isBareObservable } from '../runtime/observable-fields.ts'

/**
 * The type of the replies that a handler's result produces. A string, a byte array or a Map is a
 * single reply even though it is iterable, as is any value that is not an `ObservableInput`.
 * `undefined` produces no reply.
 *
 * @typeParam Later the Observable that the handler's promise resolves with. Its values are the
 *   replies, unless it has data fields of its own. `Observable<unknown>` means that the promise
 *   resolves with something else
 */
export type ReplyOf<Result, Later = never> = [Later] extends [never]
  ? Exclude<
      Result extends string | ArrayBufferView | ReadonlyMap<unknown, unknown>
        ? Result
        : Result extends ObservableInput<infer Reply>
          ? Reply
          : Result,
      undefined | void
    >
  : Observable<unknown> extends Later
    ? ReplyOf<Result>
    : {
          [Key in keyof Later]-?: Later[Key] extends
            ((...args: never) => unknown) | Observable<unknown>
            ? Extract<Key, 'toJSON'>
            : Key
        }[Exclude<
          keyof Later,
          // Ignore the keys that the library's own Observables add (`Receipts` and `RetainedMap`).
          keyof BehaviorSubject<unknown> | 'msgId' | 'values' | 'rejected' | 'unreached' | symbol
        >] extends never
      ? ReplyOf<Later | Exclude<Result, PromiseLike<unknown>>>
      : ReplyOf<Result>

/** Converts a handler's result to an Observable of its values, which may include `undefined`. */
export function toReplies<Result>(result: Result): Observable<ReplyOf<Result>> {
  if (isThenable(result)) return promisedReplies(result, toReplies) as Observable<ReplyOf<Result>>
  const replies = (isInput(result) ? from(result) : of(result)) as Observable<ReplyOf<Result>>
  return isNodeStream(result) ? replies.pipe(finalize(() => result.destroy())) : replies
}

/**
 * Emits the value of a handler's promise, or the values of the Observable that it resolves with.
 *
 * @param follow converts a resolved Observable as if the handler had returned it directly
 * @param hold reserves the call's concurrency slot, and returns a function that releases it
 */
export function promisedReplies(
  promise: PromiseLike<unknown>,
  follow: (source: Observable<unknown>) => Observable<unknown>,
  hold?: () => () => void,
): Observable<unknown> {
  return new Observable((subscriber) => {
    const settled = hold?.()
    const resolved = (value: unknown): void => {
      if (!isBareObservable(value)) {
        subscriber.next(value)
        subscriber.complete()
      } else if (subscriber.closed) excuse(value)
      else defer(() => follow(value)).subscribe(subscriber)
      settled?.()
    }
    const rejected = (error: unknown): void => {
      subscriber.error(error)
      settled?.()
    }
    try {
      // Use the callbacks of `then` instead of `await` or a new promise, which a simulation would
      // forbid.
      void promise.then(resolved, rejected)
    } catch (error) {
      rejected(error)
    }
  })
}

/**
 * Returns whether a result is a promise. An awaitable Observable, such as that of `withLock`, is
 * treated as an Observable instead.
 */
function isThenable(result: unknown): result is PromiseLike<unknown> {
  return isObject(result) && !('subscribe' in result) && typeof result['then'] === 'function'
}

/**
 * Returns whether a result is a Node.js stream. Such a stream must be destroyed explicitly, because
 * its iterator closes it only after the next chunk, which may never come.
 */
export function isNodeStream(result: unknown): result is { destroy(): void } {
  const { destroy, read } = (result ?? {}) as Partial<Record<'destroy' | 'read', unknown>>
  return typeof destroy === 'function' && typeof read === 'function'
}

/**
 * Returns whether a handler's result is a source of replies, rather than a single reply. Sources
 * are what RxJS's `from` accepts: Observables (also of other RxJS versions), promises, iterables
 * and readable streams. A string, a byte array or a Map is a single reply, though.
 */
export function isInput(result: unknown): result is ObservableInput<unknown> {
  if (typeof result === 'function') return true
  if (typeof result !== 'object' || result === null || ArrayBuffer.isView(result)) return false
  // Spell out the keys, because this runs for every reply, and constant keys are faster to look up
  // than keys from a loop.
  const methods = result as Record<symbol | string, unknown>
  const hasMethod =
    typeof methods[Symbol.iterator] === 'function' ||
    typeof methods['subscribe'] === 'function' ||
    typeof methods['then'] === 'function' ||
    typeof methods['getReader'] === 'function' ||
    typeof methods[Symbol.asyncIterator] === 'function'
  return hasMethod && !isMap(result)
}

/** Converts what a handler returns to an Observable of replies. */
import { type Observable, type ObservableInput, finalize, from, of } from 'rxjs'
import { isMap } from '../base/built-ins.ts'

/**
 * The type of the replies that a handler's result produces. A string, a byte array or a Map is a
 * single reply even though it is iterable, as is any value that is not an `ObservableInput`.
 * `undefined` produces no reply.
 */
export type ReplyOf<Result> = Exclude<
  Result extends string | ArrayBufferView | ReadonlyMap<unknown, unknown>
    ? Result
    : Result extends ObservableInput<infer Reply>
      ? Reply
      : Result,
  undefined | void
>

/** Returns the values of a result, of which `undefined` may be one. */
export function toReplies<Result>(result: Result): Observable<ReplyOf<Result>> {
  const replies = (isInput(result) ? from(result) : of(result)) as Observable<ReplyOf<Result>>
  return isNodeStream(result) ? replies.pipe(finalize(() => result.destroy())) : replies
}

/** A Node.js stream's iterator closes it only after the next chunk, which may never come. */
export function isNodeStream(result: unknown): result is { destroy(): void } {
  const { destroy, read } = (result ?? {}) as Partial<Record<'destroy' | 'read', unknown>>
  return typeof destroy === 'function' && typeof read === 'function'
}

/**
 * Returns whether a handler's result stands for its replies, instead of being one. That is what RxJS
 * takes: streams, also of other versions of it, promises, iterables and readers.
 */
export function isInput(result: unknown): result is ObservableInput<unknown> {
  if (typeof result === 'function') return true
  if (typeof result !== 'object' || result === null || ArrayBuffer.isView(result)) return false
  // Every reply passes here, and fixed keys are quicker to look up than those of a loop.
  const methods = result as Record<symbol | string, unknown>
  const hasMethod =
    typeof methods[Symbol.iterator] === 'function' ||
    typeof methods['subscribe'] === 'function' ||
    typeof methods['then'] === 'function' ||
    typeof methods['getReader'] === 'function' ||
    typeof methods[Symbol.asyncIterator] === 'function'
  return hasMethod && !isMap(result)
}

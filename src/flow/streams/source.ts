/** Reads what a handler has returned: pulls iterators on demand, and subscribes to the rest. */
import { Observable, type Observer, type Subscriber, isObservable } from 'rxjs'
import { isObject } from '../../base/fields.ts'
import { toReplies } from '../../operators/internal/to-replies.ts'

/** The demand of a stream, as its source sees it. */
export interface Demand {
  readonly wantsMore: boolean
  /** Set by a source that can wait: called whenever `wantsMore` may have become true. */
  pull: (() => void) | undefined
}

/**
 * Returns the values of a handler's result.
 *
 * @param onLateError gets an error of an iterator's clean-up, which no subscriber can get
 */
export function sourceOf(
  result: unknown,
  demand: Demand,
  onLateError: Observer<never>['error'],
): Observable<unknown> {
  if (isObservable(result)) return result
  if (!isObject(result) || ArrayBuffer.isView(result)) return toReplies(result)
  if (Symbol.asyncIterator in result) {
    return new Observable((subscriber) => {
      const iterator = (result as AsyncIterable<unknown>)[Symbol.asyncIterator]()
      subscriber.add(() => void (async () => iterator.return?.())().catch(onLateError))
      demand.pull = asyncPull(iterator, subscriber, demand)
      demand.pull()
    })
  }
  if (!(Symbol.iterator in result)) return toReplies(result)
  return new Observable((subscriber) => {
    demand.pull = syncPull(
      (result as Iterable<unknown>)[Symbol.iterator](),
      subscriber,
      demand,
      onLateError,
    )
    demand.pull()
  })
}

function syncPull(
  iterator: Iterator<unknown>,
  subscriber: Subscriber<unknown>,
  demand: Demand,
  onLateError: Observer<never>['error'],
): () => void {
  let isPulling = false
  const close = (): void => {
    try {
      // A generator cannot be closed while it runs.
      if (!isPulling) iterator.return?.()
    } catch (error) {
      onLateError(error)
    }
  }
  subscriber.add(close)
  return () => {
    if (isPulling || subscriber.closed) return
    isPulling = true
    try {
      while (!subscriber.closed && demand.wantsMore) emit(iterator.next(), subscriber)
    } catch (error) {
      subscriber.error(error)
    }
    isPulling = false
    if (subscriber.closed) close()
  }
}

function asyncPull(
  iterator: AsyncIterator<unknown>,
  subscriber: Subscriber<unknown>,
  demand: Demand,
): () => void {
  let isPulling = false
  const pull = async (): Promise<void> => {
    isPulling = true
    try {
      while (!subscriber.closed && demand.wantsMore) emit(await iterator.next(), subscriber)
    } catch (error) {
      subscriber.error(error)
    }
    isPulling = false
  }
  return () => void (isPulling || pull())
}

function emit(step: IteratorResult<unknown>, subscriber: Subscriber<unknown>): void {
  if (step.done === true) subscriber.complete()
  else subscriber.next(step.value)
}

/** Reads a handler's result: pulls iterators on demand, and subscribes to anything else. */
import { Observable, type Observer, type Subscriber, isObservable } from 'rxjs'
import { isObject } from '../../../../common/base/fields.ts'
import { isNodeStream, promisedReplies, toReplies } from '../../../../common/handlers/to-replies.ts'
import { currentContext } from '../../../../common/runtime/subscriber-context.ts'
import type { TimeSlicer } from '../../time-slicer.ts'
import { relayed } from '../shared/relay.ts'
import type { OpenValve } from '../shared/valve.ts'

/** The interface through which a source sees how many values its stream wants. */
export interface Demand {
  readonly wantsMore: boolean
  readonly slicer: TimeSlicer
  /** A callback set by a pull-based source. Called whenever `wantsMore` may have become true. */
  pull: (() => void) | undefined
  /** Keeps the call's slot, even after a cancellation, until the returned function is called. */
  hold(): () => void
  relayValve(): OpenValve | undefined
}

type OnError = Observer<never>['error']

/**
 * Converts a handler's result to an Observable of its values.
 *
 * @param onLateError receives errors from an iterator's cleanup, which can no longer reach the
 *   subscriber
 */
export function sourceOf(
  result: unknown,
  demand: Demand,
  onLateError: OnError,
): Observable<unknown> {
  if (isObservable(result)) return relayed(result, () => demand.relayValve())
  if (!isObject(result) || ArrayBuffer.isView(result)) return toReplies(result)
  if (Symbol.asyncIterator in result) {
    return new Observable((subscriber) =>
      pullAsync(iteratorOf(result as AsyncIterable<unknown>), subscriber, demand, onLateError),
    )
  }
  if (Symbol.iterator in result) {
    return new Observable((subscriber) =>
      pullSync((result as Iterable<unknown>)[Symbol.iterator](), subscriber, demand, onLateError),
    )
  }
  if (typeof result['then'] !== 'function') return toReplies(result)
  return promisedReplies(
    result as unknown as PromiseLike<unknown>,
    (source) => sourceOf(source, demand, onLateError),
    () => demand.hold(),
  )
}

/**
 * Returns an iterator that can be cancelled at once. In the built-in iterators of web and Node.js
 * streams, `return` waits for the next chunk.
 */
function iteratorOf(source: AsyncIterable<unknown>): AsyncIterator<unknown> {
  if (typeof (source as Partial<ReadableStream>).getReader === 'function') {
    const reader = (source as ReadableStream).getReader()
    let hasFailed = false
    const failed = (error: unknown): never => {
      hasFailed = true
      throw error
    }
    return {
      next: () => reader.read().catch(failed),
      // Do not cancel a failed stream: it would reject again with the error that was already
      // reported.
      return: async () => ({ done: true, value: hasFailed ? undefined : await reader.cancel() }),
    }
  }
  const iterator = source[Symbol.asyncIterator]()
  if (!isNodeStream(source)) return iterator
  return {
    next: () => iterator.next(),
    return: async () => ({ done: true, value: source.destroy() }),
  }
}

/** Decides when an iterator is read: on demand, within the time slice, and by one loop at a time. */
class Pulling {
  isRunning = false
  readonly #subscriber: Subscriber<unknown>
  readonly #demand: Demand
  readonly #read: () => void
  /**
   * The async context at the last pause, so that a generator resumes with the same
   * `AsyncLocalStorage`.
   */
  #context: ReturnType<typeof currentContext> | undefined
  #isDeferred = false

  /** @param read emits values while `wantsMore`, and then calls `paused` */
  constructor(subscriber: Subscriber<unknown>, demand: Demand, read: () => void) {
    this.#subscriber = subscriber
    this.#demand = demand
    this.#read = read
  }

  get wantsMore(): boolean {
    return !this.#subscriber.closed && this.#demand.wantsMore
  }

  start(): void {
    this.#demand.pull = () => this.#resume()
    this.isRunning = true
    this.#read()
  }

  /** Emits one iterator result. @returns whether the time slice allows another value */
  emit(step: IteratorResult<unknown>): boolean {
    if (step.done === true) this.#subscriber.complete()
    else this.#subscriber.next(step.value)
    return this.#demand.slicer.spend()
  }

  paused(): void {
    this.isRunning = false
    if (this.#subscriber.closed) return
    this.#context = currentContext()
    this.#resume()
  }

  #resume(): void {
    if (this.isRunning || this.#isDeferred || !this.wantsMore) return
    const { slicer } = this.#demand
    this.isRunning = slicer.begin()
    if (this.isRunning) return this.#context?.runInAsyncScope(this.#read)
    this.#isDeferred = true
    slicer.defer(() => {
      this.#isDeferred = false
      this.#resume()
    })
  }
}

function pullSync(
  iterator: Iterator<unknown>,
  subscriber: Subscriber<unknown>,
  demand: Demand,
  onLateError: OnError,
): void {
  const close = (): void => {
    try {
      // A running generator cannot be closed, so the read loop below closes it afterwards.
      if (!pulling.isRunning) iterator.return?.()
    } catch (error) {
      onLateError(error)
    }
  }
  const pulling: Pulling = new Pulling(subscriber, demand, () => {
    try {
      while (pulling.wantsMore) if (!pulling.emit(iterator.next())) break
    } catch (error) {
      subscriber.error(error)
    }
    pulling.paused()
    if (subscriber.closed) close()
  })
  subscriber.add(close)
  pulling.start()
}

function pullAsync(
  iterator: AsyncIterator<unknown>,
  subscriber: Subscriber<unknown>,
  demand: Demand,
  onLateError: OnError,
): void {
  const read = async (): Promise<void> => {
    try {
      while (pulling.wantsMore) if (!pulling.emit(await iterator.next())) break
    } catch (error) {
      subscriber.error(error)
    }
    pulling.paused()
  }
  const pulling: Pulling = new Pulling(subscriber, demand, () => void read())
  const settled = demand.hold()
  subscriber.add(() => void (async () => iterator.return?.())().catch(onLateError).finally(settled))
  pulling.start()
}

/**
 * A Subject whose subscribers all see values in the same order, even if one of them calls `next`.
 */
import { type Observable, Subject } from 'rxjs'
import { SerialQueue } from '../../common/base/serial-queue.ts'
import { inSubscriberContext } from '../../common/runtime/subscriber-context.ts'

/** The queue entry that stands for a `complete()` call. */
const END = Symbol('end')

/**
 * A Subject that queues re-entrant `next` calls, so that all subscribers see the same order. For
 * example, if the first subscriber calls `next(2)` when it receives 1:
 *
 *     the second subscriber of a Subject sees        2 1
 *     the second subscriber of an OrderedSubject     1 2
 */
export class OrderedSubject<T> extends Subject<T> {
  readonly #queue: SerialQueue<T | typeof END, undefined>

  constructor() {
    super()
    this.#queue = new SerialQueue((value) => {
      if (value === END) super.complete()
      // Fast path for the usual single subscriber: `Subject.next` costs more than most subscribers
      // do.
      else if (this.observers.length === 1) this.observers[0]?.next(value)
      else super.next(value)
    }, undefined)
  }

  override next(value: T): void {
    // Skip the queue if nothing is subscribed. A process with many nodes can emit half a million
    // unobserved link events.
    if (this.observed) this.#queue.run(value)
  }

  /**
   * Returns the Observable for the application. Each subscriber is notified in the async context in
   * which it subscribed.
   */
  override asObservable(): Observable<T> {
    return inSubscriberContext(this)
  }

  /** Completes the subject after all queued values have been emitted. */
  override complete(): void {
    this.#queue.run(END)
  }
}

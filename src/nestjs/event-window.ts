/** Limits the events in flight, so that the end of a long burst does not time out while it waits. */
import { Observable, type Subscriber } from 'rxjs'
import { RingQueue } from '../base/ring-queue.ts'
import { isClusterError } from '../model/cluster-error.ts'

/** Half of the streams to one peer, which leaves room for calls. */
const IN_FLIGHT_MAX = 2_048

/** Sends the events of one client in order. */
export class EventWindow {
  readonly #waiting = new RingQueue<readonly [Observable<unknown>, Subscriber<never>]>()
  #inFlight = 0
  #isSending = false

  /** Subscribes to `event` in its turn, and ends as it does. An event cannot be withdrawn. */
  send(event: Observable<unknown>): Observable<never> {
    return new Observable((subscriber) => {
      this.#waiting.push([event, subscriber])
      this.#sendMore()
    })
  }

  #sendMore(): void {
    if (this.#isSending) return
    this.#isSending = true
    while (this.#inFlight < IN_FLIGHT_MAX) {
      const next = this.#waiting.shift()
      if (next === undefined) break
      this.#start(...next)
    }
    this.#isSending = false
  }

  #start(event: Observable<unknown>, subscriber: Subscriber<never>): void {
    this.#inFlight++
    const error = (cause: unknown): void => {
      subscriber.error(cause)
      // No instance takes events: without this, the backlog would grow for as long as that lasts.
      if (isClusterError(cause, 'NOT_SERVED') || isClusterError(cause, 'OVERLOADED')) {
        for (const [, waiting] of this.#waiting.drain()) waiting.error(cause)
      }
    }
    event.subscribe({ error, complete: () => subscriber.complete() }).add(() => {
      this.#inFlight--
      this.#sendMore()
    })
  }
}

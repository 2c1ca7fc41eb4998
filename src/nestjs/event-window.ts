/** Limits the events in flight, so that the end of a long burst does not time out while it waits. */
import { Observable, type Subscriber, retry, throwError, timer } from 'rxjs'
import { RingQueue } from '../common/base/ring-queue.ts'
import type { CallMeter } from '../services/flow/call-meters.ts'
import { isClusterError } from '../common/model/cluster-error.ts'
import { type Context, contextForOneRun } from '../common/runtime/subscriber-context.ts'
import { defaultScheduler } from '../common/runtime/system.ts'

/** Half of the streams to one peer, which leaves room for calls. */
const IN_FLIGHT_MAX = 2_048
const PAUSE_MS = 100

/** The instances are there, but full: the event has not arrived, and keeps waiting. */
const whileOverloaded = retry({
  delay: (error: unknown) =>
    isClusterError(error, 'OVERLOADED')
      ? timer(PAUSE_MS, defaultScheduler)
      : throwError(() => error),
})

/** Sends the events of one client in order. */
export class EventWindow {
  readonly #waiting = new RingQueue<
    readonly [Observable<unknown>, Subscriber<never>, Context, CallMeter]
  >()
  #inFlight = 0
  #isSending = false

  /** Subscribes to `event` in its turn, and ends as it does. An event cannot be withdrawn. */
  send(event: Observable<unknown>, meter: CallMeter): Observable<never> {
    return new Observable((subscriber) => {
      meter.wait(1)
      this.#waiting.push([event, subscriber, contextForOneRun(), meter])
      this.#sendMore()
    })
  }

  #sendMore(): void {
    if (this.#isSending) return
    this.#isSending = true
    while (this.#inFlight < IN_FLIGHT_MAX) {
      const next = this.#waiting.shift()
      if (next === undefined) break
      // Its turn comes in the context of another event, with that one's trace.
      const [event, subscriber, context, meter] = next
      meter.wait(-1)
      context.runInAsyncScope(() => this.#start(event, subscriber))
    }
    this.#isSending = false
  }

  #start(event: Observable<unknown>, subscriber: Subscriber<never>): void {
    this.#inFlight++
    const error = (cause: unknown): void => {
      subscriber.error(cause)
      // No instance takes events: without this, the backlog would grow for as long as that lasts.
      if (isClusterError(cause, 'NOT_SERVED')) {
        for (const [, waiting, , meter] of this.#waiting.drain()) {
          meter.wait(-1)
          waiting.error(cause)
        }
      }
    }
    event
      .pipe(whileOverloaded)
      .subscribe({ error, complete: () => subscriber.complete() })
      .add(() => {
        this.#inFlight--
        this.#sendMore()
      })
  }
}

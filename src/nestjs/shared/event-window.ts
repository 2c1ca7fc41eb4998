/** Limits the events in flight, so that the end of a long burst does not time out while it waits. */
import type { Observable, Observer, Unsubscribable } from 'rxjs'
import { ChurnSet } from '../../common/base/churn-map.ts'
import { RingQueue } from '../../common/base/ring-queue.ts'
import type { Pid } from '../../common/model/pid.ts'
import type { CallMeter } from '../../services/flow/call-meters.ts'
import type { RecordOwner } from '../../services/flow/directory/record.ts'
import type { Call } from '../../services/flow/streams/calling/call.ts'
import { isClusterError } from '../../common/model/cluster-error.ts'
import { type Context, contextForOneRun } from '../../common/runtime/subscriber-context.ts'
import { defaultScheduler } from '../../common/runtime/system.ts'

/** Half of the default stream limit per peer, which leaves room for requests. */
export const IN_FLIGHT_MAX = 2_048
/** The estimated memory overhead of a waiting event, in addition to its text. */
export const EVENT_BYTES = 512
const PAUSE_MS = 100

/** The state shared by all attempts to send one event. */
export interface Attempts {
  /** The process that may have run the event. It is never resent to another. */
  provider: RecordOwner | undefined
  latest: Call | undefined
}

/**
 * An event that is being sent. It holds plain callbacks, because each RxJS operator around `call`
 * would cost another subscription.
 */
export interface Sending {
  readonly call: Observable<unknown>
  readonly meter: CallMeter
  readonly sender: Pick<Observer<never>, 'complete' | 'error'>
  readonly attempts: Attempts
  /** The current call, or the timer before a retry. */
  attempt?: Unsubscribable
}

/** Sends the events of one client to one service, in order. */
export class EventWindow {
  readonly #waiting = new RingQueue<readonly [Sending, Context]>()
  readonly #inFlight = new ChurnSet<Sending>()
  #isSending = false

  get isIdle(): boolean {
    return this.#inFlight.size === 0
  }

  /** Returns the instances with an unconfirmed call that `matches`. */
  takers(matches: (call: Call) => boolean): ReadonlySet<Pid> {
    const pids = new Set<Pid>()
    for (const { attempts } of this.#inFlight) {
      const call = attempts.latest
      if (call?.takenBy !== undefined && matches(call)) pids.add(call.takenBy.pid)
    }
    return pids
  }

  /** Cancels and returns the events for which `takes` is true, without notifying their senders. */
  withdraw(takes: (event: Sending) => boolean): Sending[] {
    const taken: Sending[] = []
    for (const event of this.#inFlight) {
      if (!takes(event)) continue
      this.#inFlight.delete(event)
      event.attempt?.unsubscribe()
      taken.push(event)
    }
    for (const waiting of this.#waiting.drain()) {
      const [event] = waiting
      if (takes(event)) {
        event.meter.wait(-1)
        taken.push(event)
      } else this.#waiting.push(waiting)
    }
    this.#sendWaiting()
    return taken
  }

  add(event: Sending): void {
    if (this.#waiting.length === 0 && this.#inFlight.size < IN_FLIGHT_MAX) return this.#start(event)
    event.meter.wait(1)
    // Save the async context, or the event would start in another event's trace.
    this.#waiting.push([event, contextForOneRun()])
  }

  #start(event: Sending): void {
    this.#inFlight.add(event)
    this.#attempt(event)
  }

  #attempt(event: Sending): void {
    const attempt = event.call.subscribe({
      complete: () => {
        this.#inFlight.delete(event)
        event.sender.complete()
        this.#sendWaiting()
      },
      error: (error: unknown) => this.#onFailed(event, error),
    })
    if (!attempt.closed) event.attempt = attempt
  }

  #onFailed(event: Sending, error: unknown): void {
    // Retry later: the instances are full, and have not accepted the event.
    if (isClusterError(error, 'OVERLOADED')) {
      event.attempt = defaultScheduler.schedule(() => this.#attempt(event), PAUSE_MS)
      return
    }
    this.#inFlight.delete(event)
    event.sender.error(error)
    // With no instance, fail the waiting events too, or the backlog would keep growing.
    if (isClusterError(error, 'NOT_SERVED')) {
      for (const [{ meter, sender }] of this.#waiting.drain()) {
        meter.wait(-1)
        sender.error(error)
      }
    }
    this.#sendWaiting()
  }

  #sendWaiting(): void {
    // Guard against a re-entrant call from an event that fails synchronously.
    if (this.#isSending) return
    this.#isSending = true
    while (this.#inFlight.size < IN_FLIGHT_MAX) {
      const next = this.#waiting.shift()
      if (next === undefined) break
      const [event, context] = next
      event.meter.wait(-1)
      context.runInAsyncScope(() => this.#start(event))
    }
    this.#isSending = false
  }
}

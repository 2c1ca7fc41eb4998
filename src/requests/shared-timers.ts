/** Timeouts that start in the same millisecond share a timer, which costs more than a request. */
import { type SchedulerLike, type Subscription, type Unsubscribable, asyncScheduler } from 'rxjs'
import { scheduleAfter } from '../ports/long-timer.ts'
import { currentContext } from '../ports/subscriber-context.ts'
import { defaultScheduler } from '../ports/system.ts'
import { runtime } from '../ports/runtime.ts'

/** What waits for a timeout. */
export interface TimeoutObserver {
  onTimeout(): void
}

interface Timer {
  readonly startMs: number
  readonly delayMs: number
  readonly timeouts: Timeout[]
  pending: number
  action: Subscription | undefined
}

/** A fake clock may stand still for any number of requests. */
const TIMEOUTS_MAX = 256

/** The timers of one mailbox. */
export class SharedTimers {
  #latest: Timer | undefined

  start(scheduler: SchedulerLike, delayMs: number, observer: TimeoutObserver): Unsubscribable {
    // The clock of RxJS has whole milliseconds, and fake timers advance it.
    const startMs = scheduler === defaultScheduler ? asyncScheduler.now() : 0
    // Virtual time lies in the past. There each request has its own timer, as traces show it.
    if (startMs < runtime.startedAtMs)
      return scheduleAfter(scheduler, () => observer.onTimeout(), delayMs)
    const latest = this.#latest
    const isSame = latest?.startMs === startMs && latest.delayMs === delayMs
    if (isSame && latest.pending > 0 && latest.timeouts.length < TIMEOUTS_MAX) {
      return new Timeout(latest, observer)
    }
    const timer: Timer = {
      startMs,
      delayMs,
      timeouts: [],
      pending: 0,
      action: undefined,
    }
    const timeout = new Timeout(timer, observer)
    this.#latest = timer
    timer.action = scheduleAfter(scheduler, () => this.#fire(timer), delayMs)
    return timeout
  }

  #fire(timer: Timer): void {
    if (this.#latest === timer) this.#latest = undefined
    for (const { observer, context } of timer.timeouts) {
      context?.runInAsyncScope(() => observer?.onTimeout())
    }
  }
}

class Timeout implements Unsubscribable {
  observer: TimeoutObserver | undefined
  /** The timer itself has the `AsyncLocalStorage` of the first request, which may be another user's. */
  context: ReturnType<typeof currentContext> | undefined = currentContext()
  readonly #timer: Timer

  constructor(timer: Timer, observer: TimeoutObserver) {
    this.observer = observer
    this.#timer = timer
    timer.timeouts.push(this)
    timer.pending++
  }

  unsubscribe(): void {
    if (this.observer === undefined) return
    this.observer = this.context = undefined
    if (--this.#timer.pending === 0) this.#timer.action?.unsubscribe()
  }
}

/**
 * Limits how many writes of a client go round the members again. In an outage, thousands may wait, and
 * repeating each of them after every pause would take the whole thread. A few suffice to notice that
 * the group is back.
 */
import { Observable, type SchedulerLike, type Subscriber, type Subscription, timer } from 'rxjs'

/** For each period, and for each served write. So 30,000 writes follow within two round trips. */
const RETRIES = 32

/** The retries that may begin, and those that wait. */
export class RetryBudget {
  readonly #scheduler: SchedulerLike
  readonly #periodMs: number
  /** The oldest first. It is empty while retries are left. */
  readonly #waiting = new Set<Subscriber<void>>()
  #left = 0
  #periodEndMs = -Infinity
  /** Runs while a retry waits. */
  #refills: Subscription | undefined

  constructor(scheduler: SchedulerLike, periodMs: number) {
    this.#scheduler = scheduler
    this.#periodMs = periodMs
  }

  /** Emits once, when a retry may begin. */
  readonly turn = new Observable<void>((subscriber) => {
    this.#waiting.add(subscriber)
    subscriber.add(() => {
      this.#waiting.delete(subscriber)
      if (this.#waiting.size === 0) this.#refills?.unsubscribe()
    })
    if (this.#waiting.size > 1) return
    if (this.#scheduler.now() >= this.#periodEndMs) this.#refill()
    else this.#spend()
    if (subscriber.closed) return
    const periods = timer(this.#periodMs, this.#periodMs, this.#scheduler)
    this.#refills = periods.subscribe(() => this.#refill())
  })

  onServed(): void {
    this.#left += RETRIES
    this.#spend()
  }

  #refill(): void {
    this.#periodEndMs = this.#scheduler.now() + this.#periodMs
    this.#left = RETRIES
    this.#spend()
  }

  #spend(): void {
    for (const subscriber of this.#waiting) {
      if (this.#left === 0) return
      this.#left--
      subscriber.next()
      subscriber.complete()
    }
  }
}

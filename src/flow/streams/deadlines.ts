/** The timeouts of calls share one timer: setting and clearing one costs more than a small call. */
import type { SchedulerLike, Unsubscribable } from 'rxjs'
import { scheduleAfter } from '../../ports/long-timer.ts'

/** An entry of a ring, in the order of `dueMs`. */
class Deadline implements Unsubscribable {
  previous: Deadline = this
  next: Deadline = this
  readonly dueMs: number
  readonly work: () => void

  constructor(dueMs: number, work: () => void) {
    this.dueMs = dueMs
    this.work = work
  }

  unsubscribe(): void {
    this.previous.next = this.next
    this.next.previous = this.previous
    this.previous = this.next = this
  }
}

/** The timer outlasts the calls that end in time, until it fires or `close` is called. */
export class Deadlines {
  readonly #scheduler: SchedulerLike
  readonly #ring = new Deadline(-Infinity, () => undefined)
  #timer: Unsubscribable | undefined
  #timerMs = Infinity

  constructor(scheduler: SchedulerLike) {
    this.#scheduler = scheduler
  }

  /** Runs work after a delay. One that is due before an earlier one gets a timer of its own. */
  after(delayMs: number, work: () => void): Unsubscribable {
    const ring = this.#ring
    const dueMs = this.#scheduler.now() + delayMs
    if (delayMs === 0 || dueMs === Infinity || dueMs < ring.previous.dueMs) {
      return scheduleAfter(this.#scheduler, work, delayMs)
    }
    const deadline = new Deadline(dueMs, work)
    deadline.previous = ring.previous
    deadline.next = ring
    ring.previous.next = deadline
    ring.previous = deadline
    if (dueMs < this.#timerMs) this.#setTimer(dueMs, delayMs)
    return deadline
  }

  close(): void {
    this.#timer?.unsubscribe()
    this.#timerMs = Infinity
  }

  #setTimer(dueMs: number, delayMs: number): void {
    this.#timer?.unsubscribe()
    this.#timerMs = dueMs
    this.#timer = scheduleAfter(this.#scheduler, () => this.#fire(), delayMs)
  }

  #fire(): void {
    const ring = this.#ring
    // A timer may fire a fraction of a millisecond early.
    const nowMs = Math.max(this.#timerMs, this.#scheduler.now())
    try {
      while (ring.next !== ring && ring.next.dueMs <= nowMs) {
        const first = ring.next
        first.unsubscribe()
        first.work()
      }
    } finally {
      // Also if a caller's teardown has thrown: the other calls still need their timeouts.
      const { dueMs } = ring.next
      if (ring.next === ring) this.close()
      else this.#setTimer(dueMs, Math.max(0, dueMs - this.#scheduler.now()))
    }
  }
}

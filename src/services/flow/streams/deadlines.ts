/** Equal timeouts that start together share a timer, which costs more than a small call. */
import { type SchedulerLike, type Unsubscribable, asyncScheduler } from 'rxjs'
import { scheduleAfter } from '../../../common/ports/long-timer.ts'
import { runtime, runtimeScheduler } from '../../../common/ports/runtime.ts'
import { defaultScheduler } from '../../../common/ports/system.ts'

/** A fake clock may stand still for any number of calls. */
const DEADLINES_MAX = 256

/** The timeouts of one mailbox or node. Their work runs in the async context of any of them. */
export class Deadlines {
  readonly #own: SchedulerLike | undefined
  #latest: SharedTimer | undefined

  /** @param own the scheduler of a node. Its latest timer waits for more calls, until `close` */
  constructor(own?: SchedulerLike) {
    this.#own = own
  }

  /** Runs work after a delay, unless the result is unsubscribed. @param nowMs of the scheduler */
  after(
    scheduler: SchedulerLike,
    delayMs: number,
    work: () => void,
    nowMs?: number,
  ): Unsubscribable {
    const startMs = this.#startOn(scheduler, nowMs)
    if (startMs === undefined) return scheduleAfter(scheduler, work, delayMs)
    if (this.#latest?.takes(scheduler, startMs, delayMs) !== true) {
      this.close()
      this.#latest = new SharedTimer(scheduler, startMs, delayMs, scheduler === this.#own)
    }
    return this.#latest.add(work)
  }

  /** Leaves no timer that nothing waits for. */
  close(): void {
    this.#latest?.stopLingering()
  }

  /** Returns the present millisecond; undefined in virtual time, where traces show each timer. */
  #startOn(scheduler: SchedulerLike, nowMs: number | undefined): number | undefined {
    if (scheduler === runtimeScheduler) return Math.floor(nowMs ?? scheduler.now())
    if (scheduler === this.#own) return nowMs ?? scheduler.now()
    // Fake timers advance the clock of RxJS. Virtual time lies in the past.
    const wallMs = scheduler === defaultScheduler ? asyncScheduler.now() : 0
    return wallMs < runtime.startedAtMs ? undefined : wallMs
  }
}

class SharedTimer {
  readonly #scheduler: SchedulerLike
  readonly #startMs: number
  readonly #delayMs: number
  readonly #deadlines: Deadline[] = []
  #action: Unsubscribable
  #pending = 0
  #lingers: boolean
  #isOver = false

  constructor(scheduler: SchedulerLike, startMs: number, delayMs: number, lingers: boolean) {
    this.#scheduler = scheduler
    this.#startMs = startMs
    this.#delayMs = delayMs
    this.#lingers = lingers
    this.#action = scheduleAfter(scheduler, () => this.#fire(), delayMs)
  }

  takes(scheduler: SchedulerLike, startMs: number, delayMs: number): boolean {
    if (this.#isOver || this.#deadlines.length >= DEADLINES_MAX) return false
    return startMs === this.#startMs && delayMs === this.#delayMs && scheduler === this.#scheduler
  }

  add(work: () => void): Unsubscribable {
    const deadline = new Deadline(this, work)
    this.#deadlines.push(deadline)
    this.#pending++
    return deadline
  }

  cancel(deadline: Deadline): void {
    if (this.#take(deadline) !== undefined) this.#stopIfUnused()
  }

  stopLingering(): void {
    this.#lingers = false
    this.#stopIfUnused()
  }

  #take(deadline: Deadline): (() => void) | undefined {
    const { work } = deadline
    if (work !== undefined) this.#pending--
    deadline.work = undefined
    return work
  }

  #stopIfUnused(): void {
    if (this.#pending > 0 || this.#lingers) return
    this.#isOver = true
    this.#action.unsubscribe()
  }

  #fire(): void {
    this.#isOver = true
    this.#lingers = false
    try {
      for (const deadline of this.#deadlines) this.#take(deadline)?.()
    } finally {
      // A caller's teardown has thrown, and the other calls still need their timeouts.
      if (this.#pending > 0) this.#action = this.#scheduler.schedule(() => this.#fire())
    }
  }
}

class Deadline implements Unsubscribable {
  work: (() => void) | undefined
  readonly #timer: SharedTimer

  constructor(timer: SharedTimer, work: () => void) {
    this.#timer = timer
    this.work = work
  }

  unsubscribe(): void {
    this.#timer.cancel(this)
  }
}

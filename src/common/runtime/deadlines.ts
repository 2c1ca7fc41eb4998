/**
 * Lets calls with the same timeout share one timer, because a timer costs more than a small call
 * does.
 */
import { type SchedulerLike, type Unsubscribable, asyncScheduler } from 'rxjs'
import { scheduleAfter } from '../ports/long-timer.ts'
import { runtime, runtimeScheduler } from './runtime.ts'
import { defaultScheduler, hasRealTimers } from './system.ts'

/**
 * The most deadlines per timer. The limit bounds memory, because a timer keeps the deadlines of
 * finished calls too.
 */
const DEADLINES_MAX = 256

/**
 * The timeouts of one mailbox or node. A callback may run in the async context of any call that
 * shares its timer.
 */
export class Deadlines {
  #own: SchedulerLike | undefined
  #latest: SharedTimer | undefined

  /**
   * @param own the node's own scheduler. On it, the latest timer stays alive for later calls to
   *   share, until `close`. On any other scheduler, only calls that start in the same millisecond
   *   share a timer
   */
  constructor(own?: SchedulerLike) {
    this.#own = own
  }

  /**
   * Runs `work` after a delay, unless the result is unsubscribed first.
   * @param nowMs the scheduler's current time, if the caller already has it
   */
  after(
    scheduler: SchedulerLike,
    delayMs: number,
    work: () => void,
    nowMs?: number,
  ): Unsubscribable {
    if (scheduler === defaultScheduler && this.#own === runtimeScheduler && hasRealTimers())
      return this.after(runtimeScheduler, delayMs, work)
    const startMs = this.#startOn(scheduler, nowMs)
    if (startMs === undefined) return scheduleAfter(scheduler, work, delayMs)
    if (this.#latest?.takes(scheduler, startMs, delayMs) !== true) {
      this.#latest?.stopLingering()
      this.#latest = new SharedTimer(scheduler, startMs, delayMs, scheduler === this.#own)
    }
    return this.#latest.add(work, startMs)
  }

  /** Stops keeping an unused timer alive for later calls. */
  close(): void {
    this.#own = undefined
    this.#latest?.stopLingering()
  }

  /**
   * Returns the start time for a new deadline, or undefined if it needs a timer of its own. That is
   * the case on a custom scheduler, and in virtual time, where traces show each timer. The node's
   * own scheduler always shares timers.
   */
  #startOn(scheduler: SchedulerLike, nowMs: number | undefined): number | undefined {
    if (scheduler === this.#own) return nowMs ?? scheduler.now()
    if (scheduler === runtimeScheduler) return Math.floor(nowMs ?? scheduler.now())
    // Use the RxJS clock, which fake timers advance too. A time before the process started must be
    // virtual.
    const wallMs = scheduler === defaultScheduler ? asyncScheduler.now() : 0
    return wallMs < runtime.startedAtMs ? undefined : wallMs
  }
}

class SharedTimer {
  readonly #scheduler: SchedulerLike
  readonly #delayMs: number
  readonly #isOwn: boolean
  /** The deadlines, ordered by start time. */
  readonly #deadlines: Deadline[] = []
  /** The start time of the deadline that the timer is currently set for. */
  #startMs: number
  #action: Unsubscribable
  #pending = 0
  #lingers: boolean
  #isOver = false

  constructor(scheduler: SchedulerLike, startMs: number, delayMs: number, isOwn: boolean) {
    this.#scheduler = scheduler
    this.#startMs = startMs
    this.#delayMs = delayMs
    this.#isOwn = this.#lingers = isOwn
    this.#action = scheduleAfter(scheduler, () => this.#fire(), delayMs)
  }

  takes(scheduler: SchedulerLike, startMs: number, delayMs: number): boolean {
    if (this.#isOver || this.#deadlines.length >= DEADLINES_MAX) return false
    const isAlike = delayMs === this.#delayMs && scheduler === this.#scheduler
    return isAlike && (this.#isOwn || startMs === this.#startMs)
  }

  add(work: () => void, startMs: number): Unsubscribable {
    const deadline = new Deadline(this, work, startMs)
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
    // Always run the deadline that the timer was set for, even if the timer fired a fraction of a
    // millisecond early.
    const lastStartMs = this.#startMs + Math.max(0, -this.#leftMs)
    try {
      for (const one of this.#deadlines) if (one.startMs <= lastStartMs) this.#take(one)?.()
    } finally {
      // Set the timer again even if a caller's teardown threw, because the other calls still need
      // their timeouts.
      const next = this.#deadlines.find(({ work }) => work !== undefined)
      if (next !== undefined) {
        this.#startMs = next.startMs
        this.#action = scheduleAfter(this.#scheduler, () => this.#fire(), Math.max(0, this.#leftMs))
      }
    }
  }

  /**
   * The time left until the deadline that started at `#startMs`. It is only used after the timer
   * has fired.
   */
  get #leftMs(): number {
    return this.#isOwn ? this.#startMs + this.#delayMs - this.#scheduler.now() : 0
  }
}

class Deadline implements Unsubscribable {
  work: (() => void) | undefined
  readonly startMs: number
  readonly #timer: SharedTimer

  constructor(timer: SharedTimer, work: () => void, startMs: number) {
    this.#timer = timer
    this.startMs = startMs
    this.work = work
  }

  unsubscribe(): void {
    this.#timer.cancel(this)
  }
}

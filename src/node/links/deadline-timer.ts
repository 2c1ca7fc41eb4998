/** A timer for a deadline that changes often. */
import type { Environment } from '../../common/ports/environment.ts'
import type { Subscription } from 'rxjs'

/**
 * Deadlines at least this far away may be rounded up to a multiple of `timerSlackMs`. Nearer
 * deadlines are exact.
 */
const SLACK_FROM_MS = 2_000

/** Calls `onDue` once the deadline has passed. */
export class DeadlineTimer<Context> {
  readonly #environment: Environment
  readonly #onDue: (lagMs: number, context: Context) => void
  readonly #context: Context
  #timer: Subscription | undefined
  #timerDueMs = Infinity
  #deadlineMs = Infinity

  /**
   * @param onDue called with how late the timer has fired
   * @param context passed to `onDue`, so that half a million timers share one function
   */
  constructor(
    environment: Environment,
    onDue: (lagMs: number, context: Context) => void,
    context: Context,
  ) {
    this.#environment = environment
    this.#onDue = onDue
    this.#context = context
  }

  /**
   * Replaces the deadline.
   *
   * Postponing is free: the running timer fires early, and then restarts itself. This matters
   * because a link sets its deadline after every frame.
   */
  set(deadlineMs: number): void {
    this.#deadlineMs = deadlineMs
    if (deadlineMs >= this.#timerDueMs) return
    // Move a deadline in the past up to now, so that it is not mistaken for an event loop stall.
    // The lag of an overdue timer is real, and is kept.
    const nowMs = this.#environment.monotonicMs()
    this.#deadlineMs = Math.max(deadlineMs, Math.min(nowMs, this.#timerDueMs))
    if (this.#dueMs(nowMs) >= this.#timerDueMs) return
    this.#timer?.unsubscribe()
    this.#start(nowMs)
  }

  cancel(): void {
    this.#timer?.unsubscribe()
    this.#timerDueMs = Infinity
    this.#deadlineMs = Infinity
  }

  /**
   * Returns the deadline, rounded up if it is far away, so that idle links send their PINGs
   * together. Waking the process costs more than a PING.
   */
  #dueMs(nowMs: number): number {
    const { timerSlackMs = 0 } = this.#environment
    if (timerSlackMs === 0 || this.#deadlineMs - nowMs < SLACK_FROM_MS) return this.#deadlineMs
    return Math.ceil(this.#deadlineMs / timerSlackMs) * timerSlackMs
  }

  #start(nowMs: number): void {
    this.#timerDueMs = this.#dueMs(nowMs)
    if (this.#timerDueMs === Infinity) return
    const delayMs = Math.max(0, Math.ceil(this.#timerDueMs - nowMs))
    this.#timer = this.#environment.scheduler.schedule<DeadlineTimer<Context>>(fire, delayMs, this)
  }

  fire(): void {
    const nowMs = this.#environment.monotonicMs()
    const lateMs = nowMs - this.#deadlineMs
    this.#timerDueMs = Infinity
    if (lateMs < 0) {
      this.#start(nowMs)
      return
    }
    this.#deadlineMs = Infinity
    const onDue = this.#onDue
    onDue(lateMs, this.#context)
  }
}

function fire(timer?: { fire(): void }): void {
  timer?.fire()
}

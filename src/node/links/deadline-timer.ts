/** A timer for one deadline that moves often. */
import type { Environment } from '../../common/ports/environment.ts'
import type { Subscription } from 'rxjs'

/** A nearer deadline is kept exactly. */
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
   * @param onDue called with the lag behind the deadline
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
   * A later deadline costs nothing: the running timer fires too early, and starts again. So frames,
   * each of which moves the deadline of its link, start no timers.
   */
  set(deadlineMs: number): void {
    this.#deadlineMs = deadlineMs
    if (deadlineMs >= this.#timerDueMs) return
    // A deadline that had passed before it was set shows no stall. An overdue timer does.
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

  /** Waking the process costs more than a PING, so idle links send theirs together. */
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

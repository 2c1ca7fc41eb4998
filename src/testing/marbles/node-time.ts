/** Runs the timers of nodes on a `TestScheduler`. */
import { type Subscription, asapScheduler } from 'rxjs'
import type { TestScheduler } from 'rxjs/testing'
import { type Timer, VirtualClock, type Work } from '../simulation/time/virtual-clock.ts'
import { type HandlerObserver, handlers } from '../../common/ports/handler-observer.ts'
import { LongFlush } from './long-flush.ts'

/** The virtual time given to closing nodes, which is more than they need. */
const CLOSE_MS = 20_000
/**
 * Maximum number of `asapScheduler` batches to run after closing. Only an endless loop reaches it.
 */
const ASAP_BATCHES_MAX = 100

/**
 * The scheduler actions that run the nodes' timers and microtasks, called wake-ups. All other
 * actions are the test's.
 */
const WAKE_UPS = new WeakSet<object>()

/**
 * The nodes' timers. They have their own queue, because heartbeats never end, and `flush` returns
 * only once the scheduler's queue is empty.
 */
export class NodeTime {
  readonly #observer: HandlerObserver
  readonly #scheduler: TestScheduler
  readonly #idleMs: number
  readonly #longFlush: LongFlush
  readonly #clock = new VirtualClock()
  readonly #microtasks: (() => void)[] = []
  readonly #wakeUps = new Map<number, Subscription>()
  /**
   * The times of the wake-ups that were cancelled because the test would by then have been idle for
   * more than `idleMs`.
   */
  readonly #suspended = new Set<number>()
  #busyMs: number
  #isRunning = false
  #hasEnded = false

  constructor(scheduler: TestScheduler, idleMs: number, observer: HandlerObserver) {
    this.#observer = observer
    this.#scheduler = scheduler
    this.#idleMs = idleMs
    this.#longFlush = new LongFlush(scheduler)
    this.#busyMs = scheduler.now()
  }

  get nowMs(): number {
    return this.#hasEnded ? this.#clock.nowMs : this.#scheduler.now()
  }

  at(atMs: number, work: Work): Timer {
    if (!this.#isRunning) this.resume()
    if (!this.#isRunning || atMs > this.nowMs) this.#wakeAt(atMs)
    return this.#clock.at(atMs, work)
  }

  microtask(work: () => void): void {
    this.#microtasks.push(work)
    if (this.#isRunning) return this.#longFlush.noteWork()
    this.resume()
    this.#wakeAt(this.nowMs)
    this.#moveToFront(this.#wakeUps.get(this.nowMs))
  }

  runDue(untilMs: number = this.nowMs): void {
    this.#isRunning = true
    const { observer } = handlers
    handlers.observer = this.#observer
    try {
      do for (let work; (work = this.#microtasks.shift()) !== undefined;) work()
      while (this.#clock.step(untilMs))
    } finally {
      this.#isRunning = false
      handlers.observer = observer
    }
  }

  runFlush(flush: () => void): void {
    this.resume()
    this.#longFlush.watch(flush, WAKE_UPS)
  }

  /**
   * Restarts the `idleMs` period and reschedules the suspended wake-ups, because a test may
   * continue after a `flush`.
   */
  resume(): void {
    this.#busyMs = this.nowMs
    const times = [...this.#suspended]
    this.#suspended.clear()
    for (const atMs of times) this.#wakeAt(atMs)
  }

  /**
   * Closes the nodes after the assertions, and runs their remaining timers without the scheduler.
   */
  end(close: () => void): void {
    const { actions } = this.#scheduler
    const isInRun = Reflect.get(this.#scheduler, 'runMode') === true
    const others = new Set(actions)
    this.#clock.advanceTo(this.nowMs)
    this.#hasEnded = true
    close()
    this.runDue(this.nowMs + CLOSE_MS)
    if (isInRun) finishAsapWork()
    // Cancel the wake-ups, and whatever the close has scheduled, such as an unhandled `CLOSED`
    // error.
    for (const action of [...actions])
      if (!others.has(action) || WAKE_UPS.has(action)) action.unsubscribe()
  }

  #wakeAt(dueMs: number): void {
    const atMs = Math.max(dueMs, this.nowMs)
    if (this.#hasEnded || this.#wakeUps.has(atMs)) return
    const action = this.#scheduler.schedule(() => this.#onWakeUp(atMs), atMs - this.nowMs)
    WAKE_UPS.add(action)
    this.#wakeUps.set(atMs, action)
  }

  /**
   * Makes a wake-up the next action. Messages sent by one action of the test then arrive before its
   * next action, as with a Subject.
   */
  #moveToFront(wakeUp: Subscription | undefined): void {
    const actions: Subscription[] = this.#scheduler.actions
    if (wakeUp === undefined || actions[0] === wakeUp) return
    // The scheduler orders the actions within a frame by `index`.
    Object.assign(wakeUp, { index: -1 })
    actions.unshift(...actions.splice(actions.indexOf(wakeUp), 1))
  }

  #onWakeUp(atMs: number): void {
    this.#wakeUps.delete(atMs)
    this.runDue()
    const { actions } = this.#scheduler
    if (actions.some((action) => !WAKE_UPS.has(action))) return void (this.#busyMs = atMs)
    if (((actions[0] as { delay?: number } | undefined)?.delay ?? 0) <= this.#busyMs + this.#idleMs)
      return
    for (const [dueMs, action] of this.#wakeUps) {
      action.unsubscribe()
      this.#suspended.add(dueMs)
    }
    this.#wakeUps.clear()
  }
}

/**
 * Drains `asapScheduler`. Inside `run`, that scheduler waits for a `flush`, but none follows the
 * closing of the nodes. Leftover work would block it for the rest of the process.
 */
function finishAsapWork(): void {
  const { actions } = asapScheduler
  for (let batch = 0; batch < ASAP_BATCHES_MAX && actions.length > 0; batch++) asapScheduler.flush()
  for (const action of [...actions]) action.unsubscribe()
}

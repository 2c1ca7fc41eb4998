/**
 * Keeps the backlog of a busy provider out of its sockets, where no call can be shed.
 *
 * A transport reads for one slice in each turn of the event loop, and a handler that starts at once
 * uses that up. Calls would then arrive one by one, each seeming fresh, and ever later.
 */
import { type Environment, TASK_MS_MAX, runTask } from '../../../common/ports/environment.ts'

/** How many turns of the event loop are left to the sockets after a handler has blocked it. */
const [READ_TURNS_MIN, READ_TURNS_MAX] = [2, 10]
/** The sockets are behind once they have used up their slice this often in a row. */
const FULL_READS_MAX = 4
/** Calls that arrive within this time of each other were read together. */
const READ_MS_MAX = 1
const NEARLY_ALL = 0.8

/** Watches how the calls that have a deadline arrive and start. */
export class Intake {
  readonly #environment: Environment
  #arrivedMs = 0
  /** For how long calls have arrived without a pause, since the last start. */
  #readingMs = 0
  #fullReads = 0
  /** The time of the last start; Infinity if its handler was quick, or the sockets were read since. */
  #startedMs = Infinity
  /** The clock and the thread's busy time, at most one slice before that start. */
  #markMs = -Infinity
  #markBusyMs = 0

  constructor(environment: Environment) {
    this.#environment = environment
  }

  get isBehind(): boolean {
    return this.#fullReads >= FULL_READS_MAX
  }

  arrived(nowMs: number): void {
    if (nowMs - this.#arrivedMs < READ_MS_MAX) this.#readingMs += nowMs - this.#arrivedMs
    this.#arrivedMs = nowMs
  }

  /** @returns whether the sockets have used up their slice since the last start */
  started(nowMs: number): boolean {
    const wasFull = this.#readingMs > NEARLY_ALL * TASK_MS_MAX
    if (this.#readingMs > 0) this.#fullReads = wasFull ? this.#fullReads + 1 : 0
    this.#readingMs = 0
    this.#startedMs = nowMs
    if (nowMs - this.#markMs > TASK_MS_MAX) {
      this.#markMs = nowMs
      this.#markBusyMs = this.#environment.busyMs?.() ?? 0
    }
    return wasFull
  }

  /** Notes that no handler is running. The reading of a large call must not count as a blocking one. */
  settled(nowMs: number): void {
    if (nowMs - this.#startedMs <= TASK_MS_MAX) this.#startedMs = Infinity
  }

  /** Returns whether the thread has been busy for more than a slice since the last start. */
  wasBlocked(nowMs: number): boolean {
    if (nowMs - this.#startedMs <= TASK_MS_MAX) return false
    const busyMs = (this.#environment.busyMs?.() ?? 0) - this.#markBusyMs
    return busyMs > NEARLY_ALL * (nowMs - this.#markMs)
  }

  /** Calls back once a turn of the event loop has brought no further call. */
  whenRead(onRead: () => void, turn = 1): void {
    const arrivedMs = this.#arrivedMs
    this.#startedMs = Infinity
    runTask(this.#environment, () => {
      const isRead = turn >= READ_TURNS_MIN && this.#arrivedMs === arrivedMs
      if (isRead) this.#fullReads = this.#readingMs = 0
      if (isRead || turn >= READ_TURNS_MAX) onRead()
      else this.whenRead(onRead, turn + 1)
    })
  }
}

/**
 * Keeps the backlog of blocking handlers out of the sockets, where no wait and no timeout shows.
 *
 * A transport reads for one slice in each turn of the event loop, and a handler that starts at once
 * uses that up. Calls would then arrive one by one, each seeming fresh, and ever later.
 */
import { type Environment, TASK_MS_MAX } from '../../../../common/ports/environment.ts'
import { threadShareOf } from '../../../../common/ports/facilities/thread-share.ts'

/** A hardened ZeroMQ socket needs one turn to wake up, and another to deliver. */
const READ_TURNS_MIN = 2

/** Gives the sockets time after a handler has held the thread. Other work of the process never counts. */
export class Intake {
  /** Whether the last handler that settled has held the thread in its microtasks. */
  isBlocking = false
  readonly #environment: Environment
  /** When the first async handler of the current task has started. */
  #taskMs = Infinity
  #arrivals = 0
  /** How long the last blocking handler took, and when it ended. */
  #blockedMs = 0
  #freedMs = -Infinity

  constructor(environment: Environment) {
    this.#environment = environment
  }

  /** Notes a call. @returns how long it has waited in its socket behind a handler, on average */
  arrived(nowMs: number): number {
    this.#arrivals++
    return this.isDue(nowMs) ? this.#blockedMs / 2 : 0
  }

  /** Notes that a handler has returned. @param goesOn whether its microtasks count too */
  returned(startMs: number, nowMs: number, goesOn: boolean): void {
    this.#held(startMs, nowMs)
    if (!goesOn || this.#taskMs < Infinity || this.#environment.atTaskEnd === undefined) return
    this.#taskMs = startMs
    this.#environment.atTaskEnd(this.#endTask)
  }

  settled(startMs: number, nowMs: number): void {
    this.isBlocking = startMs >= this.#taskMs && this.#held(startMs, nowMs)
  }

  isDue(nowMs: number): boolean {
    return nowMs - this.#freedMs < this.#blockedMs
  }

  /**
   * Calls back once a turn has brought no further call, or after as long as the handler took.
   * A busy process may run deferred work several times in one turn. Each time counts as a turn here,
   * or every handler would wait for the application's other work.
   */
  whenRead(onRead: () => void, turn = 1): void {
    const arrivals = this.#arrivals
    threadShareOf(this.#environment).defer(() => {
      const isRead = turn >= READ_TURNS_MIN && this.#arrivals === arrivals
      if (!isRead && this.isDue(this.#environment.monotonicMs()))
        return this.whenRead(onRead, turn + 1)
      this.#freedMs = -Infinity
      onRead()
    })
  }

  readonly #endTask = (): void => void (this.#taskMs = Infinity)

  #held(startMs: number, nowMs: number): boolean {
    if (nowMs - startMs <= TASK_MS_MAX) return false
    this.#blockedMs = nowMs - startMs
    this.#freedMs = nowMs
    return true
  }
}

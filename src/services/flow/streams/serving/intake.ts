/**
 * Drains the sockets between blocking handlers, because calls queued in a socket cannot be timed.
 *
 * A transport reads for one time slice per event loop turn, and a handler that starts immediately
 * uses up that slice. Calls would then be read one by one, each seeming fresh while the real delay
 * grows.
 */
import { type Environment, TASK_MS_MAX } from '../../../../common/ports/environment.ts'
import { threadShareOf } from '../../../../common/ports/facilities/thread-share.ts'

/**
 * The fewest event loop turns to spend reading: hardened ZeroMQ needs one to wake and one to
 * deliver.
 */
const READ_TURNS_MIN = 2

/**
 * Gives the sockets time to be read after a handler has blocked the thread. Ignores other blocking
 * work.
 */
export class Intake {
  /** Whether the last handler that settled blocked the thread in its microtasks. */
  isBlocking = false
  readonly #environment: Environment
  /** When the first async handler of the current task started. Infinity if there is none. */
  #taskMs = Infinity
  #arrivals = 0
  /** How long the last blocking handler ran. `#freedMs` is when it ended. */
  #blockedMs = 0
  #freedMs = -Infinity

  constructor(environment: Environment) {
    this.#environment = environment
  }

  /**
   * Counts an arriving call.
   * @returns its estimated wait in the socket behind a blocking handler
   */
  arrived(nowMs: number): number {
    this.#arrivals++
    return this.isDue(nowMs) ? this.#blockedMs / 2 : 0
  }

  /** Records that a handler has returned. @param goesOn whether to time its microtasks too */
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
   * Calls `onRead` after an event loop turn with no new call, or after as long as the handler
   * blocked.
   *
   * A busy process may run deferred work several times per turn. Each run counts as a turn here, or
   * every handler would wait for the application's other work.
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

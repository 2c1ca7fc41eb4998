/**
 * Limits how many commands of a process may be in flight.
 *
 * A lease renewal overtakes queued commands, but not those that were already sent. Their results
 * come first, and each result runs its subscriber's code, which can be slow: `mergeMap` alone takes
 * half a millisecond per result while half a million values wait in it.
 */

const COMMANDS = { min: 64, first: 512 } as const
/** The target time for the subscribers to process the results of a full window. */
const WINDOW_MS = 200
/** The sampling interval: only every 16th result is timed. */
const TIMED_EVERY = 16

/**
 * The window of commands in flight. It grows by at most one with each result, and shrinks if the
 * subscribers are slow.
 */
export class CommandWindow {
  commands: number = COMMANDS.first
  readonly #nowMs: () => number
  #results = 0
  #meanMs = 0

  constructor(nowMs: () => number) {
    this.#nowMs = nowMs
  }

  /**
   * Call this before a result is delivered.
   * @returns the value to pass to `endResult`
   */
  beginResult(): number | undefined {
    return ++this.#results % TIMED_EVERY === 0 ? this.#nowMs() : undefined
  }

  /**
   * Resizes the window after a result was delivered.
   * @param pending the number of commands without a result. The window shrinks with it, because the
   *   next burst may have slower subscribers.
   */
  endResult(beganMs: number | undefined, pending: number): void {
    if (beganMs !== undefined) this.#meanMs += (this.#nowMs() - beganMs - this.#meanMs) / 16
    const affordable = Math.max(COMMANDS.min, WINDOW_MS / Math.max(0, this.#meanMs))
    this.commands = Math.min(this.commands + 1, affordable, COMMANDS.first + 2 * pending)
  }
}

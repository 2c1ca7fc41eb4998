/**
 * How many commands of a process may be on their way.
 *
 * The renewal of a lease passes the commands that wait, but not those that were sent. Their results
 * come first, and each runs the code of its subscriber, which can be slow: `mergeMap` alone takes
 * half a millisecond per result while half a million values wait in it.
 */

const COMMANDS = { min: 64, first: 512 } as const
/** How long the subscribers of a whole window may take. */
const WINDOW_MS = 200
/** One result in this many is timed. */
const TIMED_EVERY = 16

/** Grows by one command with each result, while subscribers are quick. */
export class CommandWindow {
  commands: number = COMMANDS.first
  readonly #nowMs: () => number
  #results = 0
  #meanMs = 0

  constructor(nowMs: () => number) {
    this.#nowMs = nowMs
  }

  /** @returns the value to pass to `endResult` */
  beginResult(): number | undefined {
    return ++this.#results % TIMED_EVERY === 0 ? this.#nowMs() : undefined
  }

  /** @param pending the commands without a result. The next burst may have slower subscribers. */
  endResult(beganMs: number | undefined, pending: number): void {
    if (beganMs !== undefined) this.#meanMs += (this.#nowMs() - beganMs - this.#meanMs) / 16
    const affordable = Math.max(COMMANDS.min, WINDOW_MS / Math.max(0, this.#meanMs))
    this.commands = Math.min(this.commands + 1, affordable, COMMANDS.first + 2 * pending)
  }
}

/**
 * A time limit for work that needs the event loop. It is counted in ticks, so that a blocked loop
 * uses up one of them, and not the whole limit before any byte could be relayed.
 */
import { runtime } from '../../../common/runtime/runtime.ts'

/** Calls back after a number of ticks, each in an iteration of its own. */
export class TickTimer {
  readonly #timer: NodeJS.Timeout
  #ticksLeft: number

  constructor(durationMs: number, ticks: number, onTimeout: () => void) {
    this.#ticksLeft = ticks
    this.#timer = runtime.setTimeout(
      () => {
        if (--this.#ticksLeft > 0) this.#timer.refresh()
        else onTimeout()
      },
      Math.ceil(durationMs / ticks),
    )
  }

  cancel(): void {
    runtime.clearTimeout(this.#timer)
  }
}

/**
 * A timeout for work that needs the event loop. It is counted in ticks, so that a blocked loop uses
 * up only one tick, instead of the whole timeout before any data could be processed.
 */
import { runtime } from '../../../common/runtime/runtime.ts'

/**
 * Calls `onTimeout` after a number of ticks, each of which takes a separate event-loop iteration.
 */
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

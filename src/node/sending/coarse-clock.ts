/**
 * A clock that caches its reading until the next microtask, for at most 16 calls, because reading
 * the system clock costs as much as a send.
 */
import type { Environment } from '../../common/ports/environment.ts'

/**
 * How many calls may reuse one reading. This bounds the clock's error while a task sends in a long
 * loop.
 */
const READINGS_MAX = 16

/** A cached monotonic clock, whose time is at most 16 calls old. */
export class CoarseClock {
  readonly #environment: Environment
  #nowMs = 0
  #readings = 0

  constructor(environment: Environment) {
    this.#environment = environment
  }

  nowMs(): number {
    if (this.#readings > 0) {
      this.#readings--
      return this.#nowMs
    }
    this.#nowMs = this.#environment.monotonicMs()
    this.#readings = READINGS_MAX
    this.#environment.microtask(() => {
      this.#readings = 0
    })
    return this.#nowMs
  }
}

/** The calls of one service that wait for a provider. */
import type { Call } from './call.ts'
import { REFUSALS_PER_ARRIVAL, isLongWait } from './shedding.ts'

/**
 * Retries of calls that were too late go last, or they would keep an overload alive after its cause
 * has gone. One of them follows this many other calls, so that they do not starve.
 */
export const OVERTAKES_MAX = 20

/** A call that a provider has sent back goes in front of those that were never sent. */
export class CallQueue {
  /** How many stale calls may still be shed in favour of newer calls. */
  refusals = 0
  /** The call that has arrived last. It may have left since. */
  latest: Call | undefined
  readonly #returned = new Set<Call>()
  readonly #unsent = new Set<Call>()
  readonly #retries = new Set<Call>()
  #overtakes = 0

  get size(): number {
    return this.#returned.size + this.#unsent.size + this.#retries.size
  }

  *[Symbol.iterator](): Iterator<Call> {
    yield* this.#returned
    for (const call of this.#retries) {
      if (this.#overtakes < OVERTAKES_MAX) break
      yield call
    }
    yield* this.#unsent
    yield* this.#retries
  }

  /** The parts of the queue, each with its oldest call first. */
  get parts(): readonly Iterable<Call>[] {
    return [this.#returned, this.#unsent, this.#retries]
  }

  add(call: Call): this {
    ;(call.wasSent ? this.#returned : call.isRetry ? this.#retries : this.#unsent).add(call)
    return this
  }

  /** Notes a new call under overload. Calls of one burst never cause each other to be shed. */
  arrived(call: Call): void {
    this.latest = call
    const isBehind = this.parts.some(
      ([first]) => first && isLongWait(first.waitedMs, first.setup.timeoutMs),
    )
    if (isBehind) this.refusals = Math.min(this.size, this.refusals + REFUSALS_PER_ARRIVAL)
  }

  /** Notes that a call has left for a provider. */
  sent(call: Call): void {
    this.#overtakes = call.isRetry || this.#retries.size === 0 ? 0 : this.#overtakes + 1
  }

  delete(call: Call): void {
    if (!this.#unsent.delete(call) && !this.#returned.delete(call)) this.#retries.delete(call)
  }
}

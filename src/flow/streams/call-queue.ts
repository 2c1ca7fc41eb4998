/** The calls of one service that wait for a provider. */
import type { Call } from './call.ts'

/** A call that a provider has sent back goes in front of those that were never sent. */
export class CallQueue {
  readonly #returned = new Set<Call>()
  readonly #unsent = new Set<Call>()

  get size(): number {
    return this.#returned.size + this.#unsent.size
  }

  *[Symbol.iterator](): Iterator<Call> {
    yield* this.#returned
    yield* this.#unsent
  }

  add(call: Call): this {
    ;(call.id === 0 ? this.#unsent : this.#returned).add(call)
    return this
  }

  delete(call: Call): void {
    if (!this.#unsent.delete(call)) this.#returned.delete(call)
  }
}

/** The calls of one service that wait for a provider. */
import type { Call } from './call.ts'
import { isChoosy } from './call-setup.ts'
import type { ChildCalls } from '../shedding/child-calls.ts'
import { OVERTAKES_MAX, REFUSALS_PER_ARRIVAL, isLongWait } from '../shedding/shedding.ts'

/**
 * A call that a provider has sent back goes in front of those that were never sent. Under overload,
 * the calls of handlers that have waited long come next: work that has begun is finished first.
 */
export class CallQueue {
  /** How many stale calls may still be shed in favour of newer calls. */
  refusals = 0
  /** The call that has arrived last. It may have left since. */
  latest: Call | undefined
  /**
   * Whether a call has waited here that some providers must not get, so that later ones may pass
   * it.
   */
  hasRejected = false
  readonly #returned = new Set<Call>()
  readonly #begun = new Set<Call>()
  readonly #unsent = new Set<Call>()
  readonly #retries = new Set<Call>()
  /**
   * The calls in `#unsent` of each handler. They move ahead with a later one, to keep their order.
   */
  readonly #unsentOf = new Map<ChildCalls, Set<Call>>()
  #overtakes = 0

  get size(): number {
    return this.#returned.size + this.#begun.size + this.#unsent.size + this.#retries.size
  }

  *[Symbol.iterator](): Iterator<Call> {
    yield* this.#returned
    yield* this.#begun
    for (const call of this.#retries) {
      if (this.#overtakes < OVERTAKES_MAX) break
      yield call
    }
    yield* this.#unsent
    yield* this.#retries
  }

  /**
   * The parts of the queue, each with its oldest call first, in the order in which they are shed.
   */
  get parts(): readonly Iterable<Call>[] {
    return [this.#returned, this.#unsent, this.#retries, this.#begun]
  }

  /** @param hasBegun whether the call goes ahead of the first calls of other handlers */
  add(call: Call, hasBegun = false): this {
    const { childCalls } = call.setup
    this.hasRejected ||= isChoosy(call.setup)
    if (call.wasSent) this.#returned.add(call)
    else if (call.isRetry) this.#retries.add(call)
    else if (childCalls === undefined) this.#unsent.add(call)
    else if (hasBegun) {
      for (const one of [...(this.#unsentOf.get(childCalls) ?? []), call]) {
        this.delete(one)
        this.#begun.add(one)
      }
    } else {
      this.#unsent.add(call)
      this.#unsentOf.set(childCalls, (this.#unsentOf.get(childCalls) ?? new Set<Call>()).add(call))
    }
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
    if (!this.#unsent.delete(call)) {
      if (!this.#returned.delete(call) && !this.#begun.delete(call)) this.#retries.delete(call)
      return
    }
    const { childCalls } = call.setup
    const others = childCalls && this.#unsentOf.get(childCalls)
    if (others?.delete(call) === true && others.size === 0)
      this.#unsentOf.delete(childCalls as ChildCalls)
  }
}

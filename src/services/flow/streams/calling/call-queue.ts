/** The queue of calls that wait for a provider of one service. */
import type { Call } from './call.ts'
import { isChoosy } from './call-setup.ts'
import type { ChildCalls } from '../shedding/child-calls.ts'
import { OVERTAKES_MAX, REFUSALS_PER_ARRIVAL, isLongWait } from '../shedding/shedding.ts'

/**
 * A queue in which calls returned by a provider precede calls that were never sent. Under overload,
 * calls from handlers that have waited long come second, so that started work finishes first.
 */
export class CallQueue {
  /** How many more calls that have waited too long may be refused in favour of newer calls. */
  refusals = 0
  /** The call last passed to `arrived`. It may have left the queue since. */
  latest: Call | undefined
  /**
   * Whether the queue has held a call that avoids some providers. Later calls may overtake such a
   * call.
   */
  hasRejected = false
  readonly #returned = new Set<Call>()
  readonly #begun = new Set<Call>()
  readonly #unsent = new Set<Call>()
  readonly #retries = new Set<Call>()
  /**
   * The calls in `#unsent`, grouped by the handler that made them. A group is promoted as a whole,
   * to keep its order.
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

  /** The sub-queues in the order in which they are shed. Each has its oldest call first. */
  get parts(): readonly Iterable<Call>[] {
    return [this.#returned, this.#unsent, this.#retries, this.#begun]
  }

  /** @param hasBegun whether to prioritize the call, because its handler has already waited long */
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

  /**
   * Records a new call under overload. It allows shedding only if a queued call has waited long, so
   * calls of one burst never shed each other.
   */
  arrived(call: Call): void {
    this.latest = call
    const isBehind = this.parts.some(
      ([first]) => first && isLongWait(first.waitedMs, first.setup.timeoutMs),
    )
    if (isBehind) this.refusals = Math.min(this.size, this.refusals + REFUSALS_PER_ARRIVAL)
  }

  /** Records that a call was sent, counting how many calls have overtaken the retries. */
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

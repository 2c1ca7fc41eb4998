/**
 * Tracks child calls: all calls that one run of a handler makes to one service.
 *
 * A child call can be answered in time and still be wasted, if its wait used up the time that the
 * handler needs to finish. So once a handler has waited long, load shedding ignores the individual
 * answers, and checks whether the handler meets its own deadline.
 */
import { type CallContext, contextOf } from '../../../../common/handlers/handler-context.ts'
import type { ServiceId } from '../shared/service-id.ts'
import { type Ending, isLongWait } from './shedding.ts'

/**
 * The fraction of a timeout that counts as reaching it. A child call that inherits a deadline fails
 * one timer tick early.
 */
export const AT_DEADLINE = 0.99

const byHandler = new WeakMap<CallContext, Map<string, ChildCalls>>()

/**
 * Returns the `ChildCalls` of the handler that owns `signal`, if that handler has a deadline.
 * @param timeoutMs the child call's own timeout
 */
export function childCallsOf(
  signal: AbortSignal | undefined,
  service: ServiceId,
  timeoutMs: number,
): ChildCalls | undefined {
  const handler = signal && contextOf(signal)
  if (handler === undefined) return undefined
  const ofHandler = byHandler.get(handler) ?? new Map<string, ChildCalls>()
  const childCalls = ofHandler.get(service.wire) ?? new ChildCalls(handler, timeoutMs)
  byHandler.set(handler, ofHandler.set(service.wire, childCalls))
  return childCalls
}

/** The time that one run of a handler has spent waiting for one service. */
export class ChildCalls {
  /** How long the handler has waited for slots in total. Concurrent waits count once. */
  waitedMs = 0
  /** Whether load shedding evaluates the handler's end instead of the answers to its calls. */
  isAwaited = false
  readonly #handler: CallContext
  /** The time that the handler had left at its first call. */
  readonly #budgetMs: number
  /**
   * The timeout of the handler's first call. The first calls of other handlers are judged against
   * it.
   */
  readonly #timeoutMs: number

  constructor(handler: CallContext, timeoutMs: number) {
    this.#handler = handler
    this.#budgetMs = handler.remainingMs as number
    this.#timeoutMs = Math.min(timeoutMs, this.#budgetMs)
  }

  /** Whether the handler is still running, and has spent a significant part of its time waiting. */
  get hasBegun(): boolean {
    return !this.#handler.hasEnded && isLongWait(this.waitedMs, this.#budgetMs)
  }

  /**
   * Calls `onEnd` once when the handler ends, describing it as a single call with the combined
   * wait.
   */
  awaitEnd(onEnd: (ending: Ending, ageMs: number) => void): void {
    if (this.isAwaited) return
    this.isAwaited = true
    const handler = this.#handler
    handler.whenEnded((wasLeft) => {
      const leftMs = handler.remainingMs as number
      const ageMs = this.#budgetMs - leftMs
      const isLate = ageMs >= AT_DEADLINE * this.#budgetMs
      const type = isLate ? 'timed-out' : wasLeft ? 'left' : 'answered'
      const timeoutMs = this.#timeoutMs
      const waitedMs = Math.min(this.waitedMs, timeoutMs)
      // Choose `ranMs` so that the reported call ends with as much time to spare as the handler.
      const ranMs = Math.max(0, timeoutMs - leftMs - waitedMs)
      onEnd({ type, timeoutMs, waitedMs, ranMs }, ageMs)
    })
  }
}

/**
 * The child calls of a handler: all calls that one run of it makes to one service.
 *
 * A child call can be answered in time and still waste its slot: its wait has used up the time that
 * the handler needs for its next call, or for its own work. So once a handler has waited long, its
 * answers count only when it ends, and by its own deadline.
 */
import { type CallContext, contextOf } from '../../../../common/handlers/handler-context.ts'
import type { ServiceId } from '../shared/service-id.ts'
import { type Ending, isLongWait } from './shedding.ts'

/** A child call that has inherited the deadline fails a timer's tick before that deadline. */
export const AT_DEADLINE = 0.99

const byHandler = new WeakMap<CallContext, Map<string, ChildCalls>>()

/**
 * Returns undefined unless the signal is that of a handler with a deadline.
 *
 * @param timeoutMs the call's own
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

/** What one handler has spent on one service. */
export class ChildCalls {
  /** How long the handler has waited for slots. Calls that wait side by side count once. */
  waitedMs = 0
  /** Whether its end will be learnt from, in place of its answers. */
  isAwaited = false
  readonly #handler: CallContext
  /** The time that the handler had left at its first call. */
  readonly #budgetMs: number
  /** The timeout of that call, by which the first calls of other handlers are judged. */
  readonly #timeoutMs: number

  constructor(handler: CallContext, timeoutMs: number) {
    this.#handler = handler
    this.#budgetMs = handler.remainingMs as number
    this.#timeoutMs = Math.min(timeoutMs, this.#budgetMs)
  }

  /** Whether the handler has waited long, and is still running. */
  get hasBegun(): boolean {
    return !this.#handler.hasEnded && isLongWait(this.waitedMs, this.#budgetMs)
  }

  /** Reports the handler's end once, as that of one call which has waited for all of its calls. */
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
      // That call ends with as much time to spare as the handler.
      const ranMs = Math.max(0, timeoutMs - leftMs - waitedMs)
      onEnd({ type, timeoutMs, waitedMs, ranMs }, ageMs)
    })
  }
}

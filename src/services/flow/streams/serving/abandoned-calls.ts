/** Tracks the handlers of one service that keep running after their callers have cancelled. */
import type { Subscription } from 'rxjs'
import { scheduleAfter } from '../../../../common/ports/long-timer.ts'
import type { Mesh } from '../../association/mesh.ts'
import type { ServedStream } from './served-stream.ts'
import type { Service } from './service.ts'
import { quoteService } from '../shared/service-id.ts'
import { ABANDONED_ADVICE } from './slots.ts'

/**
 * How long a handler may keep its slot after its caller has cancelled or been lost, before a
 * warning is logged.
 */
const WARNING_MS = 10_000

/**
 * Frees the slots of cancelled but running handlers after `abandonAfterMs`. Without that option,
 * warns once if `concurrency` is limited.
 */
export class AbandonedCalls {
  readonly #service: Service
  readonly #owner: Subscription
  readonly #node: Pick<Mesh, 'pid' | 'environment'>
  #hasWarned = false

  /** @param owner the subscription that cancels the timers when it ends */
  constructor(service: Service, owner: Subscription, node: Pick<Mesh, 'pid' | 'environment'>) {
    this.#service = service
    this.#owner = owner
    this.#node = node
  }

  /**
   * Tracks a cancelled call whose handler is still running.
   *
   * @returns a function to call when the handler ends, or undefined if its slot was freed at once
   */
  add(stream: ServedStream): (() => void) | undefined {
    const { slots } = this.#service
    if (slots.abandonAfterMs === 0) return void stream.stopWaiting()
    const mayWarn = slots.concurrency < Infinity && !this.#hasWarned
    const delayMs = slots.abandonAfterMs ?? (mayWarn ? WARNING_MS : Infinity)
    const onDue = (): void =>
      slots.abandonAfterMs === undefined ? this.#warn() : stream.stopWaiting()
    const { scheduler } = this.#node.environment
    const timer = delayMs < Infinity ? scheduleAfter(scheduler, onDue, delayMs) : undefined
    this.#owner.add(timer)
    slots.abandoned = (slots.abandoned ?? 0) + 1
    return () => {
      timer?.unsubscribe()
      ;(slots.abandoned as number)--
    }
  }

  #warn(): void {
    if (this.#hasWarned) return
    this.#hasWarned = true
    const { pid, environment } = this.#node
    const { id, slots } = this.#service
    environment.warn?.(
      `a handler of ${quoteService(id)} on node ${pid} is still running ` +
        `${WARNING_MS / 1_000} s after its caller left, and such handlers hold ` +
        `${slots.abandoned} of its ${slots.concurrency} slots: ${ABANDONED_ADVICE}`,
    )
  }
}

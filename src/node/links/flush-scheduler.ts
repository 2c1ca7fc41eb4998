/** Decides when the queued entries of a link are written. */
import type { Environment } from '../../common/ports/environment.ts'

/**
 * The number of awaited envelopes that triggers an early flush. For fewer, the extra frame would
 * cost more than the envelopes themselves.
 */
const EAGER_COUNT = 32

/**
 * Flushes a link in a microtask, so that envelopes are batched.
 *
 * If 32 envelopes are queued whose sender awaits a receipt or reply, they are flushed at once, so
 * that the receiver can work in parallel. Later envelopes wait for the microtask. Replies wait too,
 * so that their frame can carry the ACK.
 */
export class FlushScheduler<Context> {
  readonly #environment: Environment
  readonly #flush: (context: Context) => void
  readonly #context: Context
  #isScheduled = false
  #eagerCount = 0

  /**
   * @param context passed to `flush`, which avoids a closure for each of up to half a million links
   */
  constructor(environment: Environment, flush: (context: Context) => void, context: Context) {
    this.#environment = environment
    this.#flush = flush
    this.#context = context
  }

  /** Schedules a flush in a microtask, unless one is pending. */
  schedule(): void {
    if (this.#isScheduled) return
    this.#isScheduled = true
    this.#environment.microtask(() => {
      this.#isScheduled = false
      this.#eagerCount = 0
      const flush = this.#flush
      flush(this.#context)
    })
  }

  /**
   * Schedules a flush for a newly queued envelope.
   * @param awaited whether its sender awaits a receipt or reply
   */
  enqueued(awaited: boolean): void {
    this.schedule()
    if (!awaited || ++this.#eagerCount !== EAGER_COUNT) return
    const flush = this.#flush
    flush(this.#context)
  }
}

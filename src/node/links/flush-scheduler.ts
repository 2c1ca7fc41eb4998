/** Decides when the queued entries of a link are written. */
import type { Environment } from '../../common/ports/environment.ts'

/** Fewer envelopes take less time than the frame that would carry them. */
const EAGER_COUNT = 32

/**
 * Flushes after the current task.
 *
 * Of envelopes whose sender waits for a receipt or reply, the first 32 leave within the task, so
 * that the receiver can work in parallel. Replies wait: then their frame can carry the ACK.
 */
export class FlushScheduler<Context> {
  readonly #environment: Environment
  readonly #flush: (context: Context) => void
  readonly #context: Context
  #isScheduled = false
  #eagerCount = 0

  /** @param context passed to `flush`, so that half a million links share one function */
  constructor(environment: Environment, flush: (context: Context) => void, context: Context) {
    this.#environment = environment
    this.#flush = flush
    this.#context = context
  }

  /** Flushes after the current task. */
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

  /** Counts one more queued envelope. @param awaited whether its sender waits */
  enqueued(awaited: boolean): void {
    this.schedule()
    if (!awaited || ++this.#eagerCount !== EAGER_COUNT) return
    const flush = this.#flush
    flush(this.#context)
  }
}

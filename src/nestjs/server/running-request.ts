/**
 * Lets a request's handler run until its first value even if its caller has unsubscribed. Nest's
 * own transports never cancel a handler, so applications do not expect work to end half done.
 */
import { type Observable, Subscription, merge, timer } from 'rxjs'
import { CallContext } from '../../common/handlers/handler-context.ts'
import { defaultScheduler } from '../../common/runtime/system.ts'
import type { Results } from '../shared/replies.ts'

/**
 * How long a handler may take to emit its first value after its caller has left. Longer than
 * ordinary work, but finite, so that a stream that never emits does not leak.
 */
const UNANSWERED_MS = 60_000

/** Forwards a handler's results, and decides when to cancel the handler. */
export class RunningRequest implements Results {
  readonly context: CallContext = new CallContext()
  /** Unsubscribing cancels the handler, unless it has ended. */
  readonly lifetime: Subscription = new Subscription(() => {
    if (!this.context.hasEnded) this.context.abort()
  })
  readonly #replies: Results
  readonly #caller: Subscription
  #hasValue = false

  /** @param closed emits when the node has closed */
  constructor(replies: Results, caller: Subscription, closed: Observable<unknown>) {
    this.#replies = replies
    this.#caller = caller
    caller.add(() => {
      if (this.#hasValue || this.context.hasEnded) this.lifetime.unsubscribe()
      else this.#cancelAt(merge(timer(UNANSWERED_MS, defaultScheduler), closed))
    })
  }

  next(value: unknown): void {
    const isFirst = !this.#hasValue
    this.#hasValue = true
    if (!this.#caller.closed) this.#replies.next(value)
    // Cancel in a later task: a promise's value is followed by completion, on which an interceptor
    // may commit.
    else if (isFirst) this.#cancelAt(timer(0, defaultScheduler))
    else this.lifetime.unsubscribe()
  }

  resolve(value: unknown): void {
    this.context.end(false)
    this.#replies.resolve(value)
  }

  error(error: unknown): void {
    this.context.end(false)
    this.#replies.error(error)
  }

  complete(): void {
    this.context.end(false)
    this.#replies.complete()
  }

  #cancelAt(moment: Observable<unknown>): void {
    this.lifetime.add(moment.subscribe(() => this.lifetime.unsubscribe()))
  }
}

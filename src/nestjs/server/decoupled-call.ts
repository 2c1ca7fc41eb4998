/** Lets the handler of a decoupled client work on after its caller has left, as on a broker. */
import { type Observable, Subscription, merge, timer } from 'rxjs'
import { CallContext } from '../../common/handlers/handler-context.ts'
import { defaultScheduler } from '../../common/runtime/system.ts'
import type { Results } from '../shared/replies.ts'

/** Longer than ordinary work. Without a limit, a stream that never emits would stay for ever. */
const UNANSWERED_MS = 60_000

/** Passes the results of a handler on, and decides when it is cancelled. */
export class DecoupledCall implements Results {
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
    // The completion follows a promise's value, and an interceptor may commit on it.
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

/** The outbox of a node: a Subject that only the node can complete. */
import { type Observer, Subject, Subscription } from 'rxjs'
import type { Dispatcher } from './dispatcher.ts'
import type { NodeEvents } from '../node-events.ts'
import type { OutgoingEnvelope } from '../../common/model/envelope.ts'
import { CHANNELS, publishSend } from '../../common/runtime/diagnostics.ts'
import { SerialQueue } from '../../common/base/serial-queue.ts'
import { hasObserver } from '../subjects/has-observer.ts'

/** The sentinel that is queued to complete the outbox. */
const END = Symbol('end')

/**
 * Passes envelopes to the dispatcher, and then to its own subscribers.
 *
 * The node must keep sending after a source such as
 * `of(1, 2).pipe(toPeer(2)).subscribe(node.outbox)` completes. So `complete()` and `unsubscribe()`
 * do nothing, and `error(e)` becomes an event. If nothing subscribes to `events`, it throws `e`.
 *
 * A re-entrant `next` call is queued, so that all subscribers see the same order.
 */
export class Outbox extends Subject<OutgoingEnvelope> {
  readonly #node: object
  readonly #dispatcher: Dispatcher
  readonly #events: Pick<NodeEvents, 'report'>
  readonly #queue: SerialQueue<OutgoingEnvelope | typeof END, Outbox>
  #onLate: (() => void) | undefined
  #hasEnded = false

  /**
   * @param node identifies the node in the messages of the diagnostics channel `rx-cluster:send`
   * @param onLate called for the first envelope that is sent after the outbox has ended
   */
  constructor(
    node: object,
    dispatcher: Dispatcher,
    events: Pick<NodeEvents, 'report'>,
    onLate: () => void,
  ) {
    super()
    this.#node = node
    this.#dispatcher = dispatcher
    this.#events = events
    this.#onLate = onLate
    this.#queue = new SerialQueue<OutgoingEnvelope | typeof END, Outbox>(Outbox.#send, this)
  }

  static #send(this: void, envelope: OutgoingEnvelope | typeof END, outbox: Outbox): void {
    if (envelope === END) {
      outbox.#completeSubscribers()
      return
    }
    outbox.#dispatcher.dispatch(envelope)
    if (outbox.#hasEnded) outbox.#reportLate()
    if (outbox.observed) outbox.#emit(envelope)
  }

  override subscribe(
    observer?: Partial<Observer<OutgoingEnvelope>> | ((value: OutgoingEnvelope) => void),
  ): Subscription
  /** @deprecated as in RxJS: pass an observer */
  override subscribe(
    next?: ((value: OutgoingEnvelope) => void) | null,
    error?: ((error: unknown) => void) | null,
    complete?: (() => void) | null,
  ): Subscription
  override subscribe(...args: unknown[]): Subscription {
    if (!hasObserver(args)) return Subscription.EMPTY
    return super.subscribe(...(args as [Partial<Observer<OutgoingEnvelope>>]))
  }

  override next(envelope: OutgoingEnvelope): void {
    // Publish to the diagnostics channel before queueing, while the caller's async context is still
    // active.
    this.#queue.run(CHANNELS.send.hasSubscribers ? publishSend(this.#node, envelope) : envelope)
  }

  override complete(): void {
    // Ignore this: the source stream has completed, but the outbox must stay open.
  }

  override error(error: unknown): void {
    this.#events.report({ type: 'outbox-error', error })
  }

  /**
   * Does nothing. RxJS calls this when a stream with `tap(node.outbox)` is unsubscribed, mistaking
   * it for a `tap` hook.
   */
  override unsubscribe(): void {
    // The outbox must stay open after a source stream ends.
  }

  /** Completes the subscribers, once the node has closed. */
  end(): void {
    this.#queue.run(END)
  }

  #emit(envelope: OutgoingEnvelope): void {
    super.next(envelope)
  }

  #completeSubscribers(): void {
    this.#hasEnded = true
    super.complete()
  }

  #reportLate(): void {
    const onLate = this.#onLate
    this.#onLate = undefined
    onLate?.()
  }
}

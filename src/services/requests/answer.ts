/**
 * Turns a handler's result into replies, whether the request came as an envelope or as a stream.
 */
import {
  Observable,
  type Subscriber,
  type Unsubscribable,
  UnsubscriptionError,
  defer,
  isObservable,
} from 'rxjs'
import { isPromise } from '../../common/base/built-ins.ts'
import { ALREADY_SENT, type Envelope, type OutgoingEnvelope } from '../../common/model/envelope.ts'
import { reply } from '../../common/model/reply.ts'
import { OPERATIONS } from '../../common/runtime/diagnostics.ts'
import { handlers } from '../../common/ports/handler-observer.ts'
import type { Mailbox } from '../../common/ports/mailbox.ts'
import type { FailedReply } from '../../common/handlers/reply-error.ts'
import { type Sink, emitOrFail } from '../../common/handlers/sink.ts'
import { isInput } from '../../common/handlers/to-replies.ts'
import { traceHandler } from '../../common/handlers/trace-calls.ts'
import { reportHandlerFailure } from '../../common/handlers/failure-reports.ts'
import { type CallMeter, isLibraryCall } from '../flow/call-meters.ts'
import { excuse } from '../../common/runtime/awaited-calls.ts'
import { isBareObservable } from '../../common/runtime/observable-fields.ts'

const SENT = { toIncarnation: ALREADY_SENT }

/** The options that `replyWith` and `handle` share. */
export interface AnswerOptions {
  /** Receives each request whose handler failed. */
  readonly failed?: Sink<FailedReply<unknown>> | undefined
  /** Returns the buffers to transfer with a reply, for the `transfer` field of its envelope. */
  readonly transfer?: ((reply: unknown) => readonly ArrayBufferLike[]) | undefined
}

/** The settings of one subscription to `replyWith` or `handle`. */
export interface Replier extends AnswerOptions {
  readonly mailbox: Pick<Mailbox, 'outbox'>
  /**
   * Receives each reply after it is sent. No more replies are sent once this subscriber is closed.
   */
  readonly subscriber: Subscriber<OutgoingEnvelope>
  readonly sendsUndefined: boolean
  /** The name of the request definition. Set only by `handle`. */
  readonly name?: string
  /**
   * The handler function, which identifies an unnamed handler in error reports. Set only by
   * `replyWith`.
   */
  readonly project?: object
  readonly meter?: CallMeter | undefined
}

/** The destination of the replies to one request. There is one implementation per wire format. */
export interface ReplySink {
  /** Whether the sink accepts replies, because the call has neither ended nor been cancelled. */
  readonly isOpen: boolean
  /**
   * Whether a reply's `re` is a stream call id. That may equal an unrelated `msgId` of the caller,
   * so the reply must not also be sent as an envelope.
   */
  readonly isOfCall?: true
  /** Sends a reply. @returns whether the sink accepts another */
  send(outgoing: OutgoingEnvelope): boolean
  fail(error: unknown): void
  /** Called when the handler has no more replies. May follow `fail` or a cancellation. */
  end(): void
  /**
   * Keeps the call's concurrency slot, even after a cancellation, until the returned function is
   * called.
   */
  hold?(): () => void
  /**
   * Converts a handler's result to its replies.
   * @param onLateError receives errors from its cleanup
   */
  repliesOf(result: unknown, onLateError: (error: unknown) => void): Observable<unknown>
  /**
   * Takes ownership of the subscription to the replies, and unsubscribes if the call is cancelled.
   */
  own(subscription: Unsubscribable): void
}

/** Runs a handler for one request. */
export class Answer {
  readonly #replier: Replier
  readonly #request: Envelope
  readonly #sink: ReplySink
  #source: Unsubscribable | undefined

  constructor(replier: Replier, request: Envelope, sink: ReplySink) {
    this.#replier = replier
    this.#request = request
    this.#sink = sink
  }

  /**
   * Runs the handler and sends its replies. Values, arrays and promises bypass RxJS, because a
   * subscription would double the cost of a request.
   */
  run(handler: () => unknown): void {
    const { mailbox, name } = this.#replier
    try {
      if (OPERATIONS.reply.hasSubscribers) {
        const replies = (): Observable<unknown> => this.#repliesOf(handler())
        return this.#follow(traceHandler(mailbox, this.#request, replies, name))
      }
      const result = handler()
      handlers.observer?.returned(name, result)
      if (Array.isArray(result)) this.#sendAll(result)
      else if (!isObservable(result) && isPromise(result)) this.#await(result)
      else if (isInput(result)) this.#follow(this.#repliesOf(result))
      else this.#sendAll([result])
    } catch (error) {
      this.#fail(error)
    }
  }

  #repliesOf(result: unknown): Observable<unknown> {
    return this.#sink.repliesOf(result, (error) => this.#report(error))
  }

  #await(result: Promise<unknown>): void {
    const settled = this.#sink.hold?.()
    const onValue = (value: unknown): void => {
      if (!isBareObservable(value)) this.#sendAll([value])
      else if (this.#isOpen) this.#follow(defer(() => this.#repliesOf(value)))
      else {
        // The call has ended, so drop the returned Observable, and suppress the warning that it is
        // unused.
        excuse(value)
        this.#sink.end()
      }
      settled?.()
    }
    const onError = (error: unknown): void => {
      this.#fail(error)
      settled?.()
    }
    try {
      void result.then(onValue, onError)
    } catch (error) {
      onError(error)
    }
  }

  #follow(replies: Observable<unknown>): void {
    // Store the subscriber before subscribing, so that a source that emits synchronously can be
    // stopped.
    new Observable((subscriber) => {
      this.#sink.own((this.#source = subscriber))
      return replies.subscribe(subscriber)
    }).subscribe({
      next: (msg) => this.#send(msg) || this.#end(),
      error: (error: unknown) => this.#fail(error),
      complete: () => this.#sink.end(),
    })
    // Unsubscribe if the handler ended its own call before it returned the source.
    if (!this.#isOpen) this.#end()
  }

  get #isOpen(): boolean {
    return this.#sink.isOpen && !this.#replier.subscriber.closed
  }

  #sendAll(replies: readonly unknown[]): void {
    for (const msg of replies) if (!this.#send(msg)) break
    this.#sink.end()
  }

  /** Sends one reply. @returns whether more replies may follow */
  #send(msg: unknown): boolean {
    const { transfer, subscriber, sendsUndefined } = this.#replier
    if (!this.#isOpen || (msg === undefined && !sendsUndefined)) return this.#isOpen
    const outgoing = reply(this.#request, msg)
    try {
      if (transfer !== undefined) Object.assign(outgoing, { transfer: transfer(msg) })
    } catch (error) {
      this.#fail(error)
      return false
    }
    handlers.observer?.replied?.(this.#replier.name)
    const takesMore = this.#sink.send(outgoing)
    if (this.#sink.isOfCall) Object.assign(outgoing, SENT)
    subscriber.next(outgoing)
    return takesMore && this.#isOpen
  }

  #fail(error: unknown): void {
    handlers.observer?.failed?.(this.#replier.name, error)
    if (!this.#isOpen) return
    this.#sink.fail(error)
    const { name = '', meter } = this.#replier
    if (!isLibraryCall(name))
      reportHandlerFailure({ ...this.#replier, hasMeter: meter !== undefined }, error)
    this.#report(error)
    this.#sink.end()
  }

  #end(): void {
    try {
      this.#source?.unsubscribe()
    } catch (thrown) {
      const errors = thrown instanceof UnsubscriptionError ? thrown.errors : [thrown]
      for (const error of errors) this.#report(error)
    }
    this.#sink.end()
  }

  #report(error: unknown): void {
    const { subscriber, failed } = this.#replier
    emitOrFail(subscriber, failed, { envelope: this.#request, error })
  }
}

/** Turns the result of a handler into replies, whichever way its request has come. */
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

/** What `replyWith` and `handle` have in common. */
export interface AnswerOptions {
  /** Receives each request whose handler failed. */
  readonly failed?: Sink<FailedReply<unknown>> | undefined
  /** Returns the buffers that a reply hands over: the `transfer` of its envelope. */
  readonly transfer?: ((reply: unknown) => readonly ArrayBufferLike[]) | undefined
}

/** One subscription of `replyWith` or `handle`. */
export interface Replier extends AnswerOptions {
  readonly mailbox: Pick<Mailbox, 'outbox'>
  /** Gets each reply after it was sent. Nothing is sent once it is closed. */
  readonly subscriber: Subscriber<OutgoingEnvelope>
  readonly sendsUndefined: boolean
  /** Only `handle` has a name. */
  readonly name?: string
  /** Only `replyWith` has it: see `ReportedHandler`. */
  readonly project?: object
  readonly meter?: CallMeter | undefined
}

/** Where the replies to one request go. There is one kind for each wire format. */
export interface ReplySink {
  /** Whether the sink takes replies: the call has not ended, and has not been cancelled. */
  readonly isOpen: boolean
  /** Whether `re` is the id of a call, which an envelope of the same caller may have too. */
  readonly isOfCall?: true
  /** @returns whether the sink takes a further reply */
  send(outgoing: OutgoingEnvelope): boolean
  fail(error: unknown): void
  /** The handler has no more replies. May follow `fail` or a cancellation. */
  end(): void
  /** Keeps the slot of a cancelled call, until the result is called. */
  hold?(): () => void
  /** Returns the values of a result. @param onLateError gets an error of its clean-up */
  repliesOf(result: unknown, onLateError: (error: unknown) => void): Observable<unknown>
  /** Takes the subscription to those values, and ends it if the call is cancelled. */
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

  /** Values, arrays and promises need no subscription, which would double the cost of a request. */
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
        // The call has ended, so a returned call is dropped on purpose.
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
    // The subscriber also stops a source that emits before `subscribe` returns.
    new Observable((subscriber) => {
      this.#sink.own((this.#source = subscriber))
      return replies.subscribe(subscriber)
    }).subscribe({
      next: (msg) => this.#send(msg) || this.#end(),
      error: (error: unknown) => this.#fail(error),
      complete: () => this.#sink.end(),
    })
    // The handler may have ended its own call before it returned the source.
    if (!this.#isOpen) this.#end()
  }

  get #isOpen(): boolean {
    return this.#sink.isOpen && !this.#replier.subscriber.closed
  }

  #sendAll(replies: readonly unknown[]): void {
    for (const msg of replies) if (!this.#send(msg)) break
    this.#sink.end()
  }

  /** @returns whether more replies may follow */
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

/** Sends the replies of a handler to each request, and the error of one that fails. */
import { type Observable, type Subscriber, type Subscription, takeWhile } from 'rxjs'
import { reply } from '../model/envelope.ts'
import type { Envelope, OutgoingEnvelope } from '../model/envelope.ts'
import { OPERATIONS } from '../ports/diagnostics.ts'
import type { Mailbox } from '../ports/mailbox.ts'
import type { CallMeter } from '../flow/call-meters.ts'
import { traceHandler } from '../messaging/trace-calls.ts'
import { replyErrorOf } from '../flow/streams/handler-error.ts'
import type { FailedReply } from '../messaging/reply-error.ts'
import { emitOrFail } from '../messaging/sink.ts'
import type { Sink } from '../messaging/sink.ts'
import { isInput, toReplies } from '../messaging/to-replies.ts'

/** What `replyWith` and `handle` have in common. */
export interface SendRepliesOptions<T, Reply> {
  /** Receives each request whose handler failed. Default: only its sender learns of it. */
  readonly failed?: Sink<FailedReply<T>> | undefined
  /** Returns the buffers that a reply hands over: the `transfer` of its envelope. */
  readonly transfer?: ((reply: Reply) => readonly ArrayBufferLike[]) | undefined
}

/** One subscription of `replyWith` or `handle`. */
export interface Replier extends SendRepliesOptions<unknown, unknown> {
  readonly mailbox: Pick<Mailbox, 'outbox'>
  /** Gets each reply after it was sent. Nothing is sent once it is closed. */
  readonly subscriber: Subscriber<OutgoingEnvelope>
  readonly sendsUndefined: boolean
  /** Only `handle` has a name, and counts its calls. */
  readonly name?: string
  readonly meter?: CallMeter | undefined
  onEnded(call: ReplyCall): void
}

/** Sends the values of a handler as replies to one request. */
export class ReplyCall {
  hasEnded = false
  readonly #replier: Replier
  readonly #request: Envelope
  readonly #startMs: number
  /** Undefined once the call is counted. */
  #meter: CallMeter | undefined
  #subscription: Subscription | undefined

  constructor(replier: Replier, request: Envelope) {
    this.#replier = replier
    this.#request = request
    this.#meter = replier.meter
    this.#startMs = replier.meter?.start() ?? 0
  }

  /** Values, arrays and promises need no subscription, which would double the cost of a request. */
  run(handler: () => unknown): void {
    try {
      const result = OPERATIONS.reply.hasSubscribers
        ? traceHandler(
            this.#replier.mailbox,
            this.#request,
            () => toReplies(handler()),
            this.#replier.name,
          )
        : handler()
      if (Array.isArray(result)) this.#sendAll(result)
      else if (result instanceof Promise) {
        void result.then(
          (msg) => this.#sendAll([msg]),
          (error: unknown) => this.#fail(error),
        )
      } else if (isInput(result)) this.#follow(toReplies(result))
      else this.#sendAll([result])
    } catch (error) {
      this.#fail(error)
    }
  }

  unsubscribe(): void {
    this.hasEnded = true
    this.#takeMeter()?.cancel(this.#startMs)
    this.#subscription?.unsubscribe()
  }

  get #isOpen(): boolean {
    return !this.hasEnded && !this.#replier.subscriber.closed
  }

  #follow(replies: Observable<unknown>): void {
    this.#subscription = replies
      .pipe(takeWhile((msg) => this.#send(msg)))
      .subscribe({ error: (error: unknown) => this.#fail(error), complete: () => this.#end() })
    if (!this.#isOpen) this.#subscription.unsubscribe()
  }

  #sendAll(replies: readonly unknown[]): void {
    for (const msg of replies) if (!this.#send(msg)) break
    this.#end()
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
    emitOrFail(subscriber, this.#replier.mailbox.outbox, outgoing)
    subscriber.next(outgoing)
    return this.#isOpen
  }

  #fail(error: unknown): void {
    if (!this.#isOpen) return
    const { mailbox, subscriber, failed } = this.#replier
    this.#takeMeter()?.fail(this.#startMs, error)
    emitOrFail(subscriber, mailbox.outbox, errorReply(this.#request, error))
    emitOrFail(subscriber, failed, { envelope: this.#request, error })
    this.#end()
  }

  #end(): void {
    if (this.hasEnded) return
    this.hasEnded = true
    this.#takeMeter()?.succeed(this.#startMs)
    this.#replier.onEnded(this)
  }

  #takeMeter(): CallMeter | undefined {
    const meter = this.#meter
    this.#meter = undefined
    return meter
  }
}

/** Creates the error reply to a request whose handler has thrown `error`. */
export function errorReply(
  request: Pick<Envelope, 'pid' | 'incarnation' | 'msgId'>,
  error: unknown,
): OutgoingEnvelope<undefined> {
  return { ...reply(request, undefined), error: replyErrorOf(error) }
}

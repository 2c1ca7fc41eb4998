/** One subscription of `handle`: takes requests from the inbox and from `oneOf`, and drains both. */
import { AsyncSubject, type Observable, type Subscriber, take, tap } from 'rxjs'
import { type Envelope, type OutgoingEnvelope, reply } from '../model/envelope.ts'
import type { CallSlots, HandlerContext } from '../ports/flow-port.ts'
import type { Mailbox } from '../ports/mailbox.ts'
import { servicesOf } from '../ports/node-services.ts'
import type { RejectedMessage } from '../operators/decode-message.ts'
import { CallContext } from '../operators/internal/handler-context.ts'
import { errorReply, invalidRequest } from '../operators/internal/reply-error.ts'
import type { RequestDefinition } from './request-definition.ts'
import { isRequestMessage } from './request-message.ts'
import { type Replier, ReplyCall, type SendRepliesOptions } from './send-replies.ts'
import { traceHandler } from '../operators/internal/trace-calls.ts'
import { type Sink, emitOrFail } from '../operators/internal/sink.ts'
import { toReplies } from '../operators/internal/to-replies.ts'
import { ClusterError } from '../model/cluster-error.ts'

/** The arguments of `handle`, without their types. */
export interface HandlerSetup extends SendRepliesOptions<unknown, unknown> {
  readonly mailbox: Pick<Mailbox, 'inbox' | 'outbox'> & Partial<Pick<Mailbox, 'closed'>>
  readonly definition: RequestDefinition
  readonly project: (request: Envelope, index: number, context: HandlerContext) => unknown
  readonly rejected?: Sink<RejectedMessage> | undefined
  readonly offer?: boolean | undefined
  readonly concurrency?: number | undefined
  readonly until?: Observable<unknown> | undefined
}

/** Completes when no more requests are taken and none is running, or when the node has closed. */
export class HandlerRun implements CallSlots {
  readonly concurrency: number
  running = 0
  readonly #setup: HandlerSetup
  readonly #subscriber: Subscriber<OutgoingEnvelope>
  /** The running requests of the inbox. */
  readonly #calls = new Map<ReplyCall, CallContext>()
  readonly #replier: Replier
  readonly #draining = new AsyncSubject<void>()
  #isDraining = false
  #isProviding = false
  #index = 0

  constructor(setup: HandlerSetup, subscriber: Subscriber<OutgoingEnvelope>) {
    this.#setup = setup
    this.#subscriber = subscriber
    this.concurrency = setup.concurrency ?? Infinity
    const { mailbox, failed, transfer } = setup
    const onEnded = (call: ReplyCall): void => {
      this.running--
      this.#calls.delete(call)
      this.#checkDone()
    }
    this.#replier = { mailbox, subscriber, failed, transfer, sendsUndefined: true, onEnded }
  }

  start(): void {
    const { mailbox, until } = this.#setup
    const subscriber = this.#subscriber
    const error = (thrown: unknown): void => subscriber.error(thrown)
    const drain = (): void => {
      this.#isDraining = true
      this.#draining.next()
      this.#draining.complete()
      this.#checkDone()
    }
    subscriber.add(() => this.#abortAll())
    this.#provide()
    if (subscriber.closed) return
    subscriber.add(
      mailbox.inbox.subscribe({ next: (one) => this.#onEnvelope(one), error, complete: drain }),
    )
    subscriber.add(until?.pipe(take(1)).subscribe({ next: drain, error }))
    subscriber.add(mailbox.closed?.subscribe(() => subscriber.complete()))
  }

  #provide(): void {
    const { mailbox, definition, offer = false } = this.#setup
    const flow = servicesOf(mailbox)?.flow()
    if (flow === undefined) return
    const run = (raw: Envelope, context: HandlerContext): Observable<unknown> => {
      const request = this.#decode(raw, raw.msg)
      if (request instanceof Error) throw request
      let sent: OutgoingEnvelope | undefined
      return this.#replies(request, context).pipe(
        take(1),
        tap({
          next: (msg) => (sent = reply(request, msg)),
          error: (error: unknown) => this.#onFailed(request, error),
          // After the reply is queued, since the subscriber may unsubscribe at it.
          finalize: () => sent && this.#subscriber.next(sent),
        }),
      )
    }
    this.#isProviding = true
    const provider = { name: definition.name, offer, slots: this, until: this.#draining, run }
    this.#subscriber.add(
      flow.provide(provider).subscribe({
        error: (error: unknown) => this.#subscriber.error(error),
        complete: () => {
          this.#isProviding = false
          this.#checkDone()
        },
      }),
    )
  }

  #onEnvelope(envelope: Envelope): void {
    const { mailbox, definition } = this.#setup
    const { name } = definition
    // A reply is no request, whatever it contains.
    if (envelope.re !== undefined || !isRequestMessage(envelope.msg, name)) return
    const request = this.#refusal() ?? this.#decode(envelope, envelope.msg.value)
    if (request instanceof Error) mailbox.outbox.next(errorReply(envelope, request))
    else this.#run(request)
  }

  #refusal(): Error | undefined {
    const { name } = this.#setup.definition
    if (this.#isDraining)
      return new ClusterError('NOT_SERVED', `the handler of ${name} is draining`)
    if (this.running < this.concurrency) return undefined
    return new ClusterError(
      'OVERLOADED',
      `${this.running} calls of ${name} run, which is the concurrency`,
    )
  }

  #decode(envelope: Envelope, value: unknown): Envelope | Error {
    const decoded = this.#setup.definition.decodeRequest(value)
    if ('value' in decoded) return { ...envelope, msg: decoded.value }
    emitOrFail(this.#subscriber, this.#setup.rejected, { envelope, issues: decoded.issues })
    return invalidRequest(decoded.issues)
  }

  #run(request: Envelope): void {
    const { project } = this.#setup
    const context = new CallContext()
    const call = new ReplyCall(this.#replier, request)
    this.running++
    call.run(() => project(request, this.#index++, context))
    if (!call.hasEnded) this.#calls.set(call, context)
    if (this.#subscriber.closed) this.#abortAll()
  }

  #replies(request: Envelope, context: HandlerContext): Observable<unknown> {
    const { mailbox, project } = this.#setup
    return traceHandler(mailbox, request, () => toReplies(project(request, this.#index++, context)))
  }

  #onFailed(envelope: Envelope, error: unknown): void {
    emitOrFail(this.#subscriber, this.#setup.failed, { envelope, error })
  }

  #checkDone(): void {
    if (this.#isDraining && !this.#isProviding && this.running === 0) this.#subscriber.complete()
  }

  #abortAll(): void {
    for (const [call, context] of this.#calls) {
      call.unsubscribe()
      context.abort()
    }
    this.#calls.clear()
  }
}

/** One subscription of `handle`: takes requests from the inbox and from `oneOf`, and drains both. */
import { AsyncSubject, type Observable, type Subscriber, take, tap } from 'rxjs'
import { isLibraryCall } from '../flow/call-meters.ts'
import { channelOf, findFlow } from '../flow/flow.ts'
import type { Service } from '../flow/streams/providers.ts'
import { DEFAULT_BUFFERING, type ServedStream } from '../flow/streams/served-stream.ts'
import { type CallSlots, describeHolders, freeSlot, takeSlot } from '../flow/streams/slots.ts'
import { sourceOf } from '../flow/streams/source.ts'
import { ClusterError } from '../model/cluster-error.ts'
import { type Envelope, type OutgoingEnvelope, reply } from '../model/envelope.ts'
import type { RejectedMessage } from '../operators/decode-message.ts'
import { CallContext } from '../messaging/handler-context.ts'
import { invalidRequest, refusal } from '../messaging/reply-error.ts'
import { type Sink, emitOrFail } from '../messaging/sink.ts'
import { isInput, toReplies } from '../messaging/to-replies.ts'
import { traceHandler } from '../messaging/trace-calls.ts'
import { OPERATIONS } from '../ports/diagnostics.ts'
import type { HandlerContext } from '../ports/flow-port.ts'
import type { Mailbox } from '../ports/mailbox.ts'
import type { RequestDefinition } from './request-definition.ts'
import { isRequestMessage } from './request-message.ts'
import { type Replier, ReplyCall, type SendRepliesOptions, errorReply } from './send-replies.ts'

/** The arguments of `handle`, without their types. */
export interface HandlerSetup extends SendRepliesOptions<unknown, unknown> {
  readonly mailbox: Pick<Mailbox, 'inbox' | 'outbox'> & Partial<Pick<Mailbox, 'closed'>>
  readonly definition: RequestDefinition
  readonly project: (request: Envelope, index: number, context: HandlerContext) => unknown
  readonly rejected?: Sink<RejectedMessage> | undefined
  readonly offer?: boolean | undefined
  readonly concurrency?: number | undefined
  readonly abandonAfterMs?: number | undefined
  readonly until?: Observable<unknown> | undefined
}

/** Completes when no more requests are taken and none is running, or when the node has closed. */
export class HandlerRun {
  readonly #slots: CallSlots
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
    const { concurrency = Infinity, abandonAfterMs } = setup
    this.#slots = { concurrency, running: 0, abandonAfterMs }
    const { mailbox, failed, transfer } = setup
    const { name } = setup.definition
    const meters = isLibraryCall(name) ? undefined : findFlow(mailbox)?.meters
    const meter = meters?.of('provider', 'request', name)
    const onEnded = (call: ReplyCall): void => {
      this.#calls.delete(call)
      freeSlot(this.#slots)
      this.#checkDone()
    }
    this.#replier = {
      mailbox,
      subscriber,
      failed,
      transfer,
      sendsUndefined: true,
      name,
      meter,
      onEnded,
    }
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
    const flow = findFlow(mailbox)
    if (flow === undefined) return
    if (offer) flow.warnOfChannel('handle() with { offer: true }', mailbox)
    const run: Service['run'] = (raw, stream) => {
      const request = this.#decode(raw, raw.msg)
      if (request instanceof Error) throw refusal(request)
      return this.#answer(request, stream)
    }
    this.#isProviding = true
    const service: Service = {
      name: `request ${definition.name}`,
      isRequest: true,
      offer,
      channel: channelOf(mailbox),
      meter: this.#replier.meter,
      slots: this.#slots,
      buffering: DEFAULT_BUFFERING,
      until: this.#draining,
      run,
    }
    this.#subscriber.add(
      flow.providers.provide(service).subscribe({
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
    const request = this.#admit(envelope, envelope.msg.value)
    if (request instanceof Error) mailbox.outbox.next(errorReply(envelope, request))
    else this.#run(request)
  }

  /** Takes a slot for a request of the inbox, or returns why it is refused. */
  #admit(envelope: Envelope, value: unknown): Envelope | Error {
    const { name } = this.#setup.definition
    const slots = this.#slots
    if (this.#isDraining) {
      return refusal(new ClusterError('NOT_SERVED', `the handler of "${name}" is draining`))
    }
    if (!takeSlot(slots)) {
      const message = `the handler of "${name}" is at its concurrency limit of ${slots.concurrency}`
      return refusal(new ClusterError('OVERLOADED', message + describeHolders(slots)))
    }
    let request: Envelope | Error | undefined
    try {
      request = this.#decode(envelope, value)
      const { meter } = this.#replier
      if (request instanceof Error) meter?.fail(meter.start(), request)
      return request
    } finally {
      if (request === undefined || request instanceof Error) freeSlot(slots)
    }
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
    call.run(() => project(request, this.#index++, context))
    if (!call.hasEnded) this.#calls.set(call, context)
    if (this.#subscriber.closed) this.#abortAll()
  }

  /** Most handlers return a value or a promise, which need no subscriptions. */
  #answer(request: Envelope, stream: ServedStream): Observable<unknown> | undefined {
    const { mailbox, project, definition } = this.#setup
    if (OPERATIONS.reply.hasSubscribers) {
      const replies = (): Observable<unknown> =>
        this.#repliesOf(project(request, this.#index++, stream.context), request, stream)
      return this.#firstOf(
        traceHandler(mailbox, request, replies, definition.name),
        request,
        stream,
      )
    }
    try {
      const result = project(request, this.#index++, stream.context)
      if (result instanceof Promise) this.#await(result, request, stream)
      else if (!isInput(result)) this.#reply(result, request, stream)
      else return this.#firstOf(this.#repliesOf(result, request, stream), request, stream)
    } catch (error) {
      this.#fail(error, request, stream)
    }
    return undefined
  }

  #await(result: Promise<unknown>, request: Envelope, stream: ServedStream): void {
    const settled = stream.hold()
    const onValue = (value: unknown): void => {
      this.#reply(value, request, stream)
      settled()
    }
    const onError = (error: unknown): void => {
      this.#fail(error, request, stream)
      settled()
    }
    try {
      void result.then(onValue, onError)
    } catch (error) {
      onError(error)
    }
  }

  #reply(value: unknown, request: Envelope, stream: ServedStream): void {
    if (!stream.isRunning) return
    stream.reply(value)
    this.#subscriber.next(reply(request, value))
  }

  #fail(error: unknown, request: Envelope, stream: ServedStream): void {
    if (stream.isRunning) this.#onFailed(request, error)
    stream.fail(error)
  }

  #repliesOf(result: unknown, request: Envelope, stream: ServedStream): Observable<unknown> {
    if (!isInput(result) || Array.isArray(result)) return toReplies(result)
    return sourceOf(result, stream, (error) => this.#onFailed(request, error))
  }

  #firstOf(
    replies: Observable<unknown>,
    request: Envelope,
    stream: ServedStream,
  ): Observable<unknown> {
    stream.onFailed = (error, isLate) => {
      if (isLate) this.#onFailed(request, error)
    }
    let sent: OutgoingEnvelope | undefined
    return replies.pipe(
      take(1),
      tap({
        next: (msg) => (sent = reply(request, msg)),
        error: (error: unknown) => this.#onFailed(request, error),
        // After the reply is queued, since the subscriber may unsubscribe at it.
        finalize: () => sent && this.#subscriber.next(sent),
      }),
    )
  }

  #onFailed(envelope: Envelope, error: unknown): void {
    emitOrFail(this.#subscriber, this.#setup.failed, { envelope, error })
  }

  #checkDone(): void {
    if (this.#isDraining && !this.#isProviding && this.#slots.running === 0)
      this.#subscriber.complete()
  }

  #abortAll(): void {
    for (const [call, context] of this.#calls) {
      call.unsubscribe()
      context.abort()
    }
    this.#calls.clear()
  }
}

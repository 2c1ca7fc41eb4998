/** The two ways to send replies: as envelopes, or as the single value of a stream. */
import type { Observable, Unsubscribable } from 'rxjs'
import type { CallMeter } from '../flow/call-meters.ts'
import { replyErrorOf } from '../flow/streams/shared/handler-error.ts'
import type { ServedStream } from '../flow/streams/serving/served-stream.ts'
import { sourceOf } from '../flow/streams/serving/source.ts'
import type { Envelope, OutgoingEnvelope } from '../../common/model/envelope.ts'
import { reply } from '../../common/model/reply.ts'
import { emitOrFail } from '../../common/handlers/sink.ts'
import { isInput, toReplies } from '../../common/handlers/to-replies.ts'
import { Transfer } from '../../common/handlers/transfer.ts'
import type { Replier, ReplySink } from './answer.ts'

/** A `Replier` for requests that arrive through an inbox. */
export interface InboxReplier extends Replier {
  readonly endsAtFirstReply?: boolean | undefined
  onFirstReply?(): void
  /** Called when a request has ended, unless it ended through `cancel`. */
  onEnded(sink: EnvelopeSink): void
}

/**
 * Sends each value of a handler as an envelope, because such a caller never signals that it is
 * done.
 */
export class EnvelopeSink implements ReplySink {
  isOpen = true
  hasReplied = false
  readonly #replier: InboxReplier
  readonly #request: Envelope
  readonly #startMs: number
  /** The call's metrics. Cleared once the outcome is recorded, so that it is counted only once. */
  #meter: CallMeter | undefined
  #source: Unsubscribable | undefined

  constructor(replier: InboxReplier, request: Envelope) {
    this.#replier = replier
    this.#request = request
    this.#meter = replier.meter
    this.#startMs = replier.meter?.start() ?? 0
  }

  send(outgoing: OutgoingEnvelope): boolean {
    const replier = this.#replier
    if (!this.hasReplied) replier.onFirstReply?.()
    this.hasReplied = true
    emitOrFail(replier.subscriber, replier.mailbox.outbox, outgoing)
    return replier.endsAtFirstReply !== true
  }

  fail(error: unknown): void {
    const { mailbox, subscriber } = this.#replier
    this.#takeMeter()?.fail(this.#startMs, error)
    emitOrFail(subscriber, mailbox.outbox, errorReply(this.#request, error))
  }

  end(): void {
    if (!this.isOpen) return
    this.isOpen = false
    this.#takeMeter()?.succeed(this.#startMs)
    this.#replier.onEnded(this)
  }

  repliesOf(result: unknown): Observable<unknown> {
    return toReplies(result)
  }

  own(subscription: Unsubscribable): void {
    this.#source = subscription
  }

  cancel(): void {
    this.isOpen = false
    this.#takeMeter()?.cancel(this.#startMs)
    this.#source?.unsubscribe()
  }

  #takeMeter(): CallMeter | undefined {
    const meter = this.#meter
    this.#meter = undefined
    return meter
  }
}

/** Sends a handler's first value as a stream. The stream's provider records the call's metrics. */
export class StreamSink implements ReplySink {
  readonly isOfCall = true
  readonly #stream: ServedStream

  constructor(stream: ServedStream) {
    this.#stream = stream
  }

  get isOpen(): boolean {
    return this.#stream.isRunning
  }

  send({ msg, transfer: buffers }: OutgoingEnvelope): boolean {
    const stream = this.#stream
    const transfer = buffers === undefined ? undefined : Transfer.of(buffers)
    if (typeof transfer === 'string') stream.failToSend(transfer)
    else {
      stream.next(msg)
      // Detach the buffers now that the reply is encoded, unless it could not be sent.
      if (stream.isRunning) transfer?.complete()
      // Complete immediately, because the subscriber of `handle` may unsubscribe when it sees this
      // reply.
      stream.complete()
    }
    return false
  }

  fail(error: unknown): void {
    this.#stream.fail(error)
  }

  end(): void {
    this.#stream.complete()
  }

  hold(): () => void {
    return this.#stream.hold()
  }

  repliesOf(result: unknown, onLateError: (error: unknown) => void): Observable<unknown> {
    this.#stream.onFailed = (error, isLate) => isLate && onLateError(error)
    return isInput(result) ? sourceOf(result, this.#stream, onLateError) : toReplies(result)
  }

  own(subscription: Unsubscribable): void {
    this.#stream.source = subscription
  }
}

/** Creates the error reply to a request whose handler has thrown `error`. */
export function errorReply(
  request: Pick<Envelope, 'pid' | 'incarnation' | 'msgId'>,
  error: unknown,
): OutgoingEnvelope<undefined> {
  return { ...reply(request, undefined), error: replyErrorOf(error) }
}

/** Sends the replies of a handler to each request, and the error of one that fails. */
import { catchError, defer, EMPTY, filter, map, mergeMap, pipe, tap } from 'rxjs'
import type { Observable, OperatorFunction } from 'rxjs'
import { reply } from '../../model/envelope.ts'
import type { Envelope, OutgoingEnvelope } from '../../model/envelope.ts'
import { OPERATIONS, traceSubscriptions } from '../../ports/diagnostics.ts'
import type { Mailbox } from '../../ports/mailbox.ts'
import { rawMailboxOf } from './raw-mailbox.ts'
import { errorReply } from './reply-error.ts'
import { emitTo } from './sink.ts'
import type { Sink } from './sink.ts'

/** A request that got an error reply because its handler failed. */
export interface FailedReply<T> {
  readonly envelope: Envelope<T>
  readonly error: unknown
}

/** What `replyWith` and `handle` have in common. */
export interface SendRepliesOptions<T, Reply> {
  /** Receives each request whose handler failed. Default: only its sender learns of it. */
  readonly failed?: Sink<FailedReply<T>> | undefined
  /** Returns the buffers that a reply hands over: the `transfer` of its envelope. */
  readonly transfer?: ((reply: Reply) => readonly ArrayBufferLike[]) | undefined
}

/**
 * Creates an operator that sends every value of `project` as a reply, and emits the replies.
 *
 * @param project may throw
 */
export function sendReplies<T, Reply>(
  mailbox: Pick<Mailbox<unknown, Reply>, 'outbox'>,
  project: (request: Envelope<T>, index: number) => Observable<Reply>,
  { failed, transfer }: SendRepliesOptions<T, Reply>,
): OperatorFunction<Envelope<T>, OutgoingEnvelope<Reply>> {
  return pipe(
    filter(({ re }: Envelope<T>) => re === undefined),
    mergeMap((envelope, index) =>
      traceHandler(mailbox, envelope, () => project(envelope, index)).pipe(
        map((msg) => {
          const outgoing = reply(envelope, msg)
          return transfer === undefined ? outgoing : { ...outgoing, transfer: transfer(msg) }
        }),
        catchError((error: unknown) => {
          mailbox.outbox.next(errorReply(envelope, error) as never)
          emitTo(failed, { envelope, error })
          return EMPTY
        }),
        tap((outgoing) => mailbox.outbox.next(outgoing)),
      ),
    ),
  )
}

/** Runs a handler at subscription, within the trace of its envelope. */
export function traceHandler<T>(
  mailbox: object,
  envelope: Envelope,
  handler: () => Observable<T>,
): Observable<T> {
  const values = defer(handler)
  if (!OPERATIONS.reply.hasSubscribers) return values
  const operation = { mailbox: rawMailboxOf(mailbox), envelope }
  return traceSubscriptions(OPERATIONS.reply, operation, () => values)
}

/** The operator `replyWith`. */
import { Observable, takeWhile } from 'rxjs'
import type { OperatorFunction } from 'rxjs'
import { A_FUNCTION, A_SINK, checkArgument, checkOptions } from '../model/check-arguments.ts'
import type { Envelope, OutgoingEnvelope } from '../model/envelope.ts'
import type { Mailbox } from '../ports/mailbox.ts'
import { A_REPLYING_MAILBOX } from '../messaging/mailbox-rules.ts'
import { type Replier, ReplyCall } from './send-replies.ts'
import type { FailedReply } from '../messaging/reply-error.ts'
import type { ReplyOf } from '../messaging/to-replies.ts'
import type { Sink } from '../messaging/sink.ts'
import { type FormerFailures, currentReplyOptions } from '../compat/operators.ts'

const OPTIONS = { optional: { failed: A_SINK, transfer: A_FUNCTION } }

/** Options of `replyWith`. */
export interface ReplyWithOptions<T, Reply = unknown> extends FormerFailures<FailedReply<T>> {
  /** Receives each request whose `project` failed. Default: only its sender learns of it. */
  readonly failed?: Sink<FailedReply<T>> | undefined
  /** Returns the buffers that a reply hands over: the `transfer` of its envelope. */
  readonly transfer?: ((reply: Reply) => readonly ArrayBufferLike[]) | undefined
}

/**
 * Replies to each request with the values of `project`, and emits the replies.
 *
 * ```ts usage
 * node.inbox
 *   .pipe(decodeMessage(t.number), replyWith(node, ({ msg }) => 2 * msg))
 *   .subscribe()
 * ```
 *
 * ```marbles
 * # each request gets its reply
 * replyWith
 * source  -a-b-|
 * a = 2: "one"
 * b = 3: "two"
 * ----
 * result  -A-B-|
 * outbox  -A-B--
 * A = to 2: "one" re a
 * B = to 3: "two" re b
 * ```
 *
 * An envelope with `re` is a reply and is ignored, so that two members that both reply do not reply
 * to each other for ever. Where a reply is a request too, write `mergeMap` and `reply`.
 *
 * Nothing is sent before a subscription, and each subscription sends: subscribe once, or `share`.
 * Every value of `project` is one reply, so it can send none or several. Requests run concurrently,
 * without a limit; for a limit see the example. After the source completes, running requests still
 * finish. Errors of the source pass through. An error of `project` ends only that request: its
 * sender gets `{ code, message }` of the error, so that `request` errors with `REMOTE_ERROR` at
 * once; the operator does not emit that reply. `failed` gets the error as it is. Where
 * `failed` throws itself, the result errors, as with a function of `tap`.
 *
 * @param mailbox its outbox gets the replies
 * @param project returns the reply: any value, of which a string and bytes are one reply each. Or
 *   it returns an Observable, a promise, an array or another iterable of replies; wrap a reply that
 *   is an array itself: `[[1, 2]]`. Undefined is no reply, also as the value of a promise, so that
 *   `project` can ignore envelopes that are no requests
 * @param options the sink of failed requests, and the memory that replies hand over
 * @returns an operator; a subscription costs one subscription of the source, and one of `project`
 *   per running request
 * @throws ClusterError `INVALID_ARGUMENT` for an argument that is not valid
 * @example
 * ```ts
 * import { boundedMergeMap, createNode, decodeMessage, replyWith, request } from 'rx-cluster'
 * import { firstValueFrom, of } from 'rxjs'
 * import * as t from 'io-ts'
 *
 * const peers = [1, 2].map((pid) => ({ pid, endpoint: `inproc://reply-${pid}` }))
 * const client = await createNode({ cluster: 'reply', peers }, 1)
 * const server = await createNode({ cluster: 'reply', peers }, 2)
 *
 * // Up to 64 requests at once; up to 1,000 wait.
 * const limits = { concurrency: 64, bufSize: 1_000, overflow: 'drop-newest' } as const
 * server.inbox
 *   .pipe(
 *     decodeMessage(t.number),
 *     boundedMergeMap((one) => of(one).pipe(replyWith(server, ({ msg }) => of(2 * msg))), limits),
 *   )
 *   .subscribe()
 *
 * console.log((await firstValueFrom(request(client, { pid: 2, msg: 21 }))).msg) // 42
 * await Promise.all([client.close(), server.close()])
 * ```
 * @see {@link request} is the other side.
 */
export function replyWith<T, Result>(
  mailbox: Pick<Mailbox<unknown, ReplyOf<Result>>, 'outbox'>,
  project: (request: Envelope<T>, index: number) => Result,
  options: ReplyWithOptions<T, ReplyOf<Result>> = {},
): OperatorFunction<Envelope<T>, OutgoingEnvelope<ReplyOf<Result>>> {
  checkArgument('replyWith', 'mailbox', mailbox, A_REPLYING_MAILBOX)
  checkArgument('replyWith', 'project', project, A_FUNCTION)
  options = currentReplyOptions(options)
  checkOptions('replyWith', options, OPTIONS)
  const { failed, transfer } = options
  return (source) =>
    new Observable((subscriber) => {
      const running = new Set<ReplyCall>()
      let index = 0
      /** The source, and the calls that have not ended. */
      let open = 1
      const onEnded = (call?: ReplyCall): void => {
        if (call !== undefined) running.delete(call)
        if (--open === 0) subscriber.complete()
      }
      const replier = { mailbox, subscriber, failed, transfer, sendsUndefined: false, onEnded }
      const answer = (envelope: Envelope<T>): boolean => {
        if (envelope.re !== undefined || subscriber.closed) return !subscriber.closed
        const call = new ReplyCall(replier as Replier, envelope)
        open++
        call.run(() => project(envelope, index++))
        if (!call.hasEnded) running.add(call)
        return !subscriber.closed
      }
      subscriber.add(() => running.forEach((call) => call.unsubscribe()))
      return source
        .pipe(takeWhile(answer))
        .subscribe({ error: (error: unknown) => subscriber.error(error), complete: onEnded })
    })
}

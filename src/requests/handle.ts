/** The creation function `handle`. */
import { Observable, type ObservableInput } from 'rxjs'
import {
  AN_OBSERVABLE,
  A_BOOLEAN,
  A_FUNCTION,
  A_SINK,
  checkArgument,
  checkOptions,
  countFrom,
  invalidArgument,
} from '../model/check-arguments.ts'
import type { Envelope, OutgoingEnvelope } from '../model/envelope.ts'
import type { HandlerContext } from '../ports/flow-port.ts'
import type { Mailbox } from '../ports/mailbox.ts'
import { servicesOf } from '../ports/node-services.ts'
import type { AnySchema, InputOf, OutputOf } from '../ports/schema.ts'
import type { RejectedMessage } from '../operators/decode-message.ts'
import { HandlerRun, type HandlerSetup } from './handler-run.ts'
import { A_HANDLING_MAILBOX } from '../messaging/mailbox-rules.ts'
import { rawMailboxOf } from '../messaging/raw-mailbox.ts'
import { A_DEFINITION, type RequestDefinition } from './request-definition.ts'
import type { FailedReply } from '../messaging/reply-error.ts'
import { A_TEXT } from '../messaging/service-rules.ts'
import type { Sink } from '../messaging/sink.ts'

/**
 * What a handler returns: a reply, or an Observable, a promise, an array or another iterable of
 * replies. A reply that is an array itself is wrapped: `[[1, 2]]`.
 */
export type HandlerResult<Reply> = BareReply<OrNothing<Reply>> | ObservableInput<OrNothing<Reply>>

/** A handler whose reply may be undefined may return nothing. */
export type OrNothing<Reply> = Reply extends undefined ? Reply | void : Reply

/** The replies that are not taken for several. */
export type BareReply<Reply> = Reply extends string | ArrayBufferView
  ? Reply
  : Reply extends ObservableInput<unknown>
    ? never
    : Reply

/** Options of `handle`. */
export interface HandleOptions<Value, Reply = unknown> {
  /** Receives each request whose value does not match. Default: only its sender learns of it. */
  readonly rejected?: Sink<RejectedMessage> | undefined
  /** Receives each request whose handler failed. Default: as that of `replyWith`. */
  readonly failed?: Sink<FailedReply<Value>> | undefined
  /** Returns the buffers that a reply hands over, as that of `replyWith`. */
  readonly transfer?: ((reply: Reply) => readonly ArrayBufferLike[]) | undefined
  /** Lets `oneOf` choose this node. `close()` waits for such requests. Default: false. */
  readonly offer?: boolean | undefined
  /** How many requests may run at once; further ones are `OVERLOADED`. Default: Infinity. */
  readonly concurrency?: number | undefined
  /** At its first value, `handle` refuses requests, and completes after the running ones. */
  readonly until?: Observable<unknown> | undefined
}

const OPTIONS = {
  optional: {
    rejected: A_SINK,
    failed: A_SINK,
    transfer: A_FUNCTION,
    offer: A_BOOLEAN,
    concurrency: countFrom({ min: 1 }),
    until: AN_OBSERVABLE,
  },
}

/**
 * Replies to the requests of one definition, and emits the replies.
 *
 * ```ts usage
 * const Length = defineRequest({ name: 'length', request: t.string, reply: t.number })
 * handle(node, Length, ({ msg }) => msg.length).subscribe()
 * request(node, 2, Length, 'four').subscribe(({ msg }) => console.log(msg))
 * ```
 *
 * ```marbles
 * # only a has the name and a text as its value
 * handle
 * source   -a-b-c-|
 * a = 2: {"request":"length","value":"four"}
 * b = 2: {"request":"other","value":"four"}
 * c = 3: {"request":"length","value":7}
 * ----
 * result   -A-----|
 * outbox   -A---E--
 * rejected -----R--
 * A = to 2: 4 re a
 * E = to 3: error {"code":"REQUEST_INVALID","message":"msg: expected string, got 7"} re c
 * R = {"pid":3,"issues":["msg: expected string, got 7"]}
 * ```
 *
 * Nothing is replied before a subscription, and each subscription replies: subscribe once. The
 * sender of a request that does not match gets an error reply with the code `REQUEST_INVALID`, and
 * that of a request whose handler fails the code and message of its error: `request` errors with
 * `REMOTE_ERROR` at once. When the node has closed, running handlers are unsubscribed, and the
 * `signal` in their third argument is aborted.
 *
 * @param mailbox a node, or a mailbox of `typed`: its schema does not apply to requests
 * @param definition the kind of request
 * @param project returns the reply, or an Observable, a promise or an array of replies, as that of
 *   `replyWith`; wrap a reply that is an array itself: `[[1, 2]]`. Undefined is a reply, too, where
 *   the schema accepts it; `EMPTY` sends none. The argument has the decoded value as `msg`.
 *   `request` takes the first reply
 * @param options the sinks, the memory that replies hand over, and the offer to `oneOf`
 * @returns an Observable of the replies; a subscription costs one subscription of the inbox and one
 *   decoding per request
 * @throws ClusterError `INVALID_ARGUMENT` for an argument that is not valid
 * @example
 * ```ts
 * import { createNode, defineRequest, handle, request } from 'rx-cluster'
 * import { firstValueFrom } from 'rxjs'
 * import * as t from 'io-ts'
 *
 * const Add = defineRequest({ name: 'add', request: t.array(t.number), reply: t.number })
 * const peers = [1, 2].map((pid) => ({ pid, endpoint: `inproc://add-${pid}` }))
 * const client = await createNode({ cluster: 'add', peers }, 1)
 * const server = await createNode({ cluster: 'add', peers }, 2)
 *
 * handle(server, Add, ({ msg }) => msg.reduce((sum, one) => sum + one, 0)).subscribe()
 * console.log((await firstValueFrom(request(client, 2, Add, [1, 2, 3]))).msg) // 6
 * await Promise.all([client.close(), server.close()])
 * ```
 * @see {@link request} is the other side.
 */
export function handle<Request extends AnySchema, Reply extends AnySchema>(
  mailbox: Pick<Mailbox<unknown, never>, 'inbox' | 'outbox'>,
  definition: RequestDefinition<Request, Reply>,
  project: (
    request: Envelope<OutputOf<Request>>,
    index: number,
    context: HandlerContext,
  ) => HandlerResult<InputOf<Reply>>,
  options: HandleOptions<OutputOf<Request>, InputOf<Reply>> = {},
): Observable<OutgoingEnvelope<InputOf<Reply>>> {
  checkArgument('handle', 'mailbox', mailbox, A_HANDLING_MAILBOX)
  checkArgument('handle', 'definition', definition, A_DEFINITION)
  checkArgument('handle', 'project', project, A_FUNCTION)
  checkOptions('handle', options, OPTIONS)
  const raw = rawMailboxOf(mailbox)
  if (options.offer === true) {
    checkArgument('handle', 'definition.name', definition.name, A_TEXT)
    if (servicesOf(raw) === undefined) throw invalidArgument('handle', ['offer: needs a node'])
  }
  // The types cannot follow that what `project` returns contains its replies.
  const setup = { ...options, mailbox: raw, definition, project } as unknown as HandlerSetup
  return new Observable<OutgoingEnvelope>((subscriber) =>
    new HandlerRun(setup, subscriber).start(),
  ) as Observable<OutgoingEnvelope<InputOf<Reply>>>
}

/** The function `typed`. */
import { filter, share } from 'rxjs'
import type { DecodeMessageOptions } from '../../operators/decode-message.ts'
import { decodeEnvelopes } from '../../common/handlers/decode-envelopes.ts'
import { A_SCHEMA, decodeLazilyWith } from '../../common/handlers/decode-with.ts'
import { A_MAILBOX } from '../../common/handlers/mailbox-rules.ts'
import { PendingRequests } from '../requests/pending-requests.ts'
import { isHandledName } from '../requests/handler-list.ts'
import { rawMailboxOf, setRawMailbox } from '../../common/handlers/raw-mailbox.ts'
import { isRequestMessage } from '../requests/request-message.ts'
import { A_SINK, checkArgument, checkOptions } from '../../common/model/check-arguments.ts'
import type { Envelope } from '../../common/model/envelope.ts'
import type { Mailbox } from '../../common/ports/mailbox.ts'
import { emitTo } from '../../common/handlers/sink.ts'
import { keepNode, servicesBehind, servicesOf } from '../../common/ports/node-services.ts'
import type { AnySchema, InputOf, OutputOf } from '../../common/ports/schema.ts'
import { inCopiedContext, inSubscriberContext } from '../../common/runtime/subscriber-context.ts'
import { InboxReaders } from './inbox-readers.ts'

const OPTIONS = { optional: { rejected: A_SINK } }

/** Options for `typed`. */
export type TypedOptions = DecodeMessageOptions

/**
 * Returns a mailbox whose messages are decoded with a schema. Each message is decoded once for all
 * subscribers.
 *
 * ```text
 * node.inbox     -a--b--c--     b does not match the schema
 * mailbox.inbox  -A-----C--
 * rejected       ----b-----
 * ```
 *
 * Its inbox emits the messages that match, with the type that the schema returns. Its outbox takes
 * messages of the type that the schema accepts; they are not checked again, since the receiver
 * checks them. Nothing calls a codec's `encode`, so send the encoded form. The compiler cannot
 * always tell: `t.Int` accepts any number, and with `io-ts/Codec` the decoded form compiles too.
 *
 * Without a `rejected` sink, the first message that is dropped causes a warning. A message that
 * another typed mailbox on the same inbox takes does not count as dropped.
 *
 * Requests with a definition, `{ request: name, value }`, go to `handle` undecoded and never to
 * `rejected`. If no `handle` has had that name, the inbox emits those that match its schema, and
 * ignores the others. Replies that a `request` is waiting for also bypass the schema, but a reply
 * that arrives later is decoded like any other message. An error reply that no request is waiting
 * for goes to `rejected`, undecoded.
 *
 * The underlying inbox is subscribed to while the typed inbox has a subscriber. Completion and
 * errors pass through.
 *
 * @param mailbox a node, or any mailbox
 * @param schema the schema for all messages in this protocol: an io-ts codec, a synchronous
 *   Standard Schema (such as a zod, valibot or arktype schema), or a type guard
 * @param options the sink for rejected messages
 * @example
 * ```ts
 * import { createNode, typed } from 'rx-cluster'
 * import { firstValueFrom } from 'rxjs'
 * import { z } from 'zod'
 *
 * const Vote = z.object({ type: z.literal('vote'), term: z.number() })
 * const peers = [1, 2].map((pid) => ({ pid, endpoint: `inproc://typed-${pid}` }))
 * const one = await createNode({ cluster: 'typed', peers }, 1)
 * const two = await createNode({ cluster: 'typed', peers }, 2)
 *
 * const rejected = ({ issues }: { issues: readonly string[] }) => console.log(issues[0])
 * const mailbox = typed(two, Vote, { rejected })
 * const vote = firstValueFrom(mailbox.inbox)
 * one.outbox.next({ pid: 2, msg: { type: 'vote', term: 'a' } })
 * // msg.term: Invalid input: expected number, received string
 * typed(one, Vote).outbox.next({ pid: 2, msg: { type: 'vote', term: 1 } })
 * console.log((await vote).msg.term) // 1
 * await Promise.all([one.close(), two.close()])
 * ```
 * @see {@link decodeMessage} is the operator form of this function.
 */
export function typed<S extends AnySchema>(
  mailbox: Mailbox,
  schema: S,
  options: TypedOptions = {},
): Mailbox<
  OutputOf<S>,
  | InputOf<S>
  // Also accept the encoded type of an `io-ts/Codec`. The key test and the tuple make this `never`
  // for a generic schema, so that wrappers need only `InputOf`.
  | (S extends unknown
      ? [Extract<keyof S, '_O' | '~standard'>, 'encode'] extends [never, keyof S]
        ? [S extends { encode(value: never): infer Encoded } ? Encoded : never]
        : [never]
      : never)[0]
> {
  checkArgument('typed', 'mailbox', mailbox, A_MAILBOX)
  checkArgument('typed', 'schema', schema, A_SCHEMA)
  checkOptions('typed', options, OPTIONS)
  const tallies = servicesOf(mailbox)?.tallies
  const readers = InboxReaders.of(mailbox)
  const { rejected } = options
  const decode = decodeEnvelopes(
    decodeLazilyWith(['typed', 'schema'], schema),
    (envelope, mismatch) => {
      if (isRequestMessage(envelope.msg)) return
      tallies?.add('rejected', 'mailbox inbox')
      readers.reject(envelope, mismatch, rejected !== undefined)
      if (rejected !== undefined) emitTo(rejected, { envelope, issues: mismatch.issues })
    },
  )
  const requests = PendingRequests.of(mailbox)
  const passesUndecoded = ({ pid, re, msg }: Envelope): boolean =>
    re === undefined
      ? isRequestMessage(msg) && isHandledName(rawMailboxOf(mailbox), msg.request)
      : requests.expects(pid, re)
  const result: Mailbox<OutputOf<S>> = {
    pid: mailbox.pid,
    inbox: readers.inbox.pipe(
      filter((envelope) => {
        readers.see(envelope)
        return !passesUndecoded(envelope)
      }),
      decode,
      share(),
      // Keep the async context of a custom inbox, which may have set an `AsyncLocalStorage` for its
      // readers.
      servicesBehind({ inbox: mailbox.inbox }) ? inSubscriberContext : inCopiedContext,
    ),
    outbox: mailbox.outbox,
    peers: mailbox.peers,
    links: mailbox.links,
    closed: mailbox.closed,
    deliver: (envelope) => mailbox.deliver(envelope),
    ...(mailbox.consumeReplies === undefined
      ? {}
      : { consumeReplies: mailbox.consumeReplies.bind(mailbox) }),
    ...(mailbox.ignoreReplies === undefined
      ? {}
      : { ignoreReplies: mailbox.ignoreReplies.bind(mailbox) }),
    ...(mailbox.channel === undefined ? {} : { channel: mailbox.channel.bind(mailbox) }),
  }
  const kept = keepNode(result, mailbox)
  for (const one of [result, kept]) setRawMailbox(one, mailbox)
  return kept
}

/** The operator `publish` and the creation function `listen`. */
import { type MonoTypeOperatorFunction, type Observable, of, tap } from 'rxjs'
import { A_FUNCTION, A_SINK, anyOf, checkArgument, checkOptions } from '../model/check-arguments.ts'
import type { RejectedMessage } from '../operators/decode-message.ts'
import { traceHandler } from '../messaging/trace-calls.ts'
import { type Sink, emitOrFail } from '../messaging/sink.ts'
import type { Mailbox } from '../ports/mailbox.ts'
import { servicesOf } from '../ports/node-services.ts'
import type { AnySchema, InputOf, OutputOf } from '../ports/schema.ts'
import { currentContext } from '../ports/subscriber-context.ts'
import { type TopicDefinition, checkDefinition, decoderOf } from './definitions.ts'
import { flowOf } from './flow.ts'
import { PUBLISH_RULES, type PublishOptions, headersOf } from './outgoing-headers.ts'
import { A_PATTERN, A_SUBJECT } from './topics/subjects.ts'
import type { Missed, TopicMessage } from './topics/topic-carrier.ts'

/** Options for `listen`. */
export interface ListenOptions {
  /** Called once, when every reachable peer knows about this listener. */
  readonly ready?: Sink<void> | undefined
  /** Notified of each gap in the messages, caused by dropped messages or a lost publisher. */
  readonly missed?: Sink<Missed> | undefined
  /**
   * Receives each message that does not match the schema. If omitted, the first such message causes
   * a warning.
   */
  readonly rejected?: Sink<RejectedMessage> | undefined
}

const LISTEN = { optional: { ready: A_SINK, missed: A_SINK, rejected: A_SINK } }
const SUBJECTS = anyOf(A_SUBJECT, A_FUNCTION)

/**
 * Publishes each value to the nodes that listen to its subject, including this node, and passes the
 * value through.
 *
 *     orders.pipe(publish(node, Orders, (order) => `eu.${order.state}`)).subscribe()
 *
 * Delivery is at most once and in the publisher's order. A slow listener never slows a publisher: a
 * message that does not fit in the listener's queue, or cannot be encoded, becomes a dead letter. A
 * node that has just started reaches only the peers that it is already connected to; see
 * `node.ready()`.
 *
 * @param subject up to 16 dot-separated tokens, or a function that returns the subject for each
 *   value
 * @returns an operator that completes when the node closes, and errors with `INVALID_ARGUMENT` if
 *   the function returns an invalid subject
 */
export function publish<Value extends AnySchema, T extends InputOf<Value> = InputOf<Value>>(
  node: Mailbox<unknown, never>,
  definition: TopicDefinition<Value>,
  subject: string | ((value: T) => string),
  options: PublishOptions<T> = {},
): MonoTypeOperatorFunction<T> {
  const flow = flowOf('publish', node)
  checkDefinition('publish', definition, 'topic')
  checkArgument('publish', 'subject', subject, SUBJECTS)
  checkOptions('publish', options, { optional: PUBLISH_RULES })
  const topics = flow.topicsOf(definition)
  const published = servicesOf(node)?.tallies?.of('published', definition.name)
  const send = (value: T): void => {
    const to = typeof subject === 'string' ? subject : subject(value)
    if (to !== subject) checkArgument('publish', 'subject', to, A_SUBJECT)
    if (published !== undefined) published.total++
    topics.publish(definition.name, to, value, headersOf('publish', node, options, value))
  }
  return (source) =>
    flow.whileOpen((subscriber) => {
      subscriber.add(topics.announce(definition.name))
      return source.pipe(tap(send)).subscribe(subscriber)
    })
}

/**
 * Emits a topic's messages whose subjects match a pattern. Earlier messages are not replayed.
 *
 *     listen(node, Orders, 'eu.*', { ready, missed }).subscribe(({ pid, subject, msg }) => {})
 *
 * @param pattern a subject in which `*` stands for one token, and a final `>` for one or more.
 *   Default: `>`
 * @returns an Observable that completes when the node closes. It errors with `OVERLOADED` if the
 *   node would have more than 10,000 patterns
 */
export function listen<Value extends AnySchema>(
  node: Mailbox<unknown, never>,
  definition: TopicDefinition<Value>,
  pattern = '>',
  options: ListenOptions = {},
): Observable<TopicMessage<OutputOf<Value>>> {
  const flow = flowOf('listen', node)
  checkDefinition('listen', definition, 'topic')
  checkArgument('listen', 'pattern', pattern, A_PATTERN)
  checkOptions('listen', options, LISTEN)
  const { ready, missed, rejected = flow.warnOfRejected(definition) } = options
  const decode = decoderOf(definition.value)
  return flow.whileOpen<TopicMessage>((subscriber) => {
    const tallies = servicesOf(node)?.tallies
    const heard = tallies?.of('heard', definition.name)
    tallies?.of('rejected', `topic ${definition.name}`)
    const next = (envelope: TopicMessage): void => {
      const decoded = decode(envelope.msg)
      if (!('value' in decoded)) {
        tallies?.add('rejected', `topic ${definition.name}`)
        return emitOrFail(subscriber, rejected, { envelope, ...decoded })
      }
      if (heard !== undefined) heard.total++
      const message =
        decoded.value === envelope.msg ? envelope : { ...envelope, msg: decoded.value }
      if (message.headers === undefined) subscriber.next(message)
      else traceHandler(node, message, () => of(message)).subscribe((one) => subscriber.next(one))
    }
    // A local packet has the `AsyncLocalStorage` of its first publisher.
    const context = currentContext()
    const run = (work: () => void): void => {
      // A message or a gap may have waited for longer than its listener.
      if (!subscriber.closed) context.runInAsyncScope(work)
    }
    const listener = {
      next: (envelope: TopicMessage) => {
        if (!subscriber.closed) context.runInAsyncScope(() => next(envelope))
      },
      missed: (gap: Missed) => run(() => emitOrFail(subscriber, missed, gap)),
      ready: ready && (() => run(() => emitOrFail(subscriber, ready, undefined))),
    }
    subscriber.add(flow.topicsOf(definition).listen(definition.name, pattern, listener))
  }) as Observable<TopicMessage<OutputOf<Value>>>
}

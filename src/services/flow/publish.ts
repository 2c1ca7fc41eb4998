/** The functions that publish to a topic, and the creation function `listen`. */
import { type MonoTypeOperatorFunction, type Observable, of, tap } from 'rxjs'
import {
  A_FUNCTION,
  A_SINK,
  anyOf,
  checkArgument,
  checkOptions,
  invalidArgument,
} from '../../common/model/check-arguments.ts'
import { ClusterError } from '../../common/model/cluster-error.ts'
import type { RejectedMessage } from '../../operators/decode-message.ts'
import { countFailure } from '../../common/handlers/failure-reports.ts'
import { traceHandler } from '../../common/handlers/trace-calls.ts'
import { type Sink, emitOrFail } from '../../common/handlers/sink.ts'
import { markedOperator } from '../../common/runtime/awaited-calls.ts'
import type { Mailbox } from '../../common/ports/mailbox.ts'
import { servicesOf } from '../../common/ports/node-services.ts'
import type { AnySchema, InputOf, OutputOf } from '../../common/ports/schema.ts'
import { currentContext } from '../../common/runtime/subscriber-context.ts'
import { type TopicDefinition, checkDefinition, decoderOf } from './definitions.ts'
import { type Flow, flowOf } from './flow.ts'
import { PUBLISH_RULES, type PublishOptions, headersOf } from './outgoing-headers.ts'
import { carrierOf, retainedTopicOf } from './retained/retained-topics.ts'
import { A_PATTERN, A_SUBJECT } from './topics/subjects.ts'
import type { Missed, TopicMessage } from './topics/topic-carrier.ts'
import { asWrapper } from '../../common/codec/stand-in.ts'
import { isBareObservable } from '../../common/runtime/observable-fields.ts'

/** Options for `listen`. */
export interface ListenOptions {
  /**
   * Called once, when every reachable peer knows about this listener, and after the retained
   * messages have been replayed. A silent peer may have more, which only `retainedMap` reports.
   * With `via: 'bus'`, it means only that this node's own NATS server knows the listener.
   */
  readonly ready?: Sink<void> | undefined
  /**
   * Notified of each gap in the messages, caused by dropped messages or a lost publisher. A node
   * that keeps running reports a lost publisher at once, and without a count, even with `maxStallMs`.
   * The end of that gap may go unreported, so a cache that reloads only here can stay stale.
   */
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
 * message that does not fit in the listener's queue, or cannot be encoded, becomes a dead letter. The
 * first value of a topic that cannot be sent also causes a warning. A node that has just started
 * reaches only the peers that it is already connected to; see `node.ready()`. To wait for the
 * listeners, use `whenPublished`.
 *
 * Values are not checked against the schema here: each listener rejects those that do not match.
 * Nothing is sent until the result is subscribed to; `publishOne` sends one message at once.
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
  const { announce, send } = publisherOf('publish', node, flow, definition, options)
  const sendValue = (value: T): void => {
    const to = typeof subject === 'string' ? subject : subject(value)
    if (to !== subject) checkArgument('publish', 'subject', to, A_SUBJECT)
    send(to, value)
  }
  return markedOperator('publish', (source) =>
    flow.whileOpen<T>((subscriber) => {
      subscriber.add(announce())
      const counted = countFailure<T>(node, `publish ${definition.name}`)
      return source.pipe(tap(sendValue), counted).subscribe(subscriber)
    }),
  )
}

/**
 * Publishes one message now, with the same delivery as `publish`. Like `publish`, it does not check
 * the value against the schema.
 *
 *     publishOne(node, Orders, 'eu.paid', { id: 7 })
 *
 * @throws ClusterError `INVALID_ARGUMENT` for an invalid subject, and `CLOSED` if the node has closed
 */
export function publishOne<Value extends AnySchema>(
  node: Mailbox<unknown, never>,
  definition: TopicDefinition<Value>,
  subject: string,
  value: InputOf<Value>,
  options: PublishOptions<InputOf<Value>> = {},
): void {
  const flow = openFlowOf('publishOne', node, definition, subject)
  checkOptions('publishOne', options, { optional: PUBLISH_RULES })
  const { announce, send } = publisherOf('publishOne', node, flow, definition, options)
  const end = announce()
  try {
    send(subject, value)
  } finally {
    end()
  }
}

/**
 * Removes the retained messages of a subject from all nodes. `retainedMap` emits the removal, and
 * `listen` does not. An unreachable node follows when it is back, since the clearing is retained.
 *
 *     clearRetained(node, Prices, 'ACME')
 *
 * @throws ClusterError `INVALID_ARGUMENT` for a pattern or a topic without `retain`, and `CLOSED` if
 *   the node has closed
 */
export function clearRetained(
  node: Mailbox<unknown, never>,
  definition: TopicDefinition,
  subject: string,
): void {
  const flow = openFlowOf('clearRetained', node, definition, subject)
  if (definition.retain === undefined) {
    throw invalidArgument('clearRetained', [`definition: topic "${definition.name}" has no retain`])
  }
  const topic = retainedTopicOf('clearRetained', node, flow, definition)
  const end = flow.publishers.announce(definition.name)
  try {
    topic.publish(subject, undefined)
  } finally {
    end()
  }
}

/**
 * Emits a topic's messages whose subjects match a pattern. If the topic has `retain`, the retained
 * messages come first, with `replayed: true`. Otherwise, earlier messages are not replayed.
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
      if (message.headers === undefined) return subscriber.next(message)
      const traced = traceHandler(node, message, () => of(message), undefined, definition.name)
      traced.subscribe((one) => subscriber.next(one))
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
      ignoresGaps: missed === undefined,
      ready: ready && (() => run(() => emitOrFail(subscriber, ready, undefined))),
    }
    subscriber.add(
      carrierOf('listen', node, flow, definition).listen(definition.name, pattern, listener),
    )
  }) as Observable<TopicMessage<OutputOf<Value>>>
}

function publisherOf<T>(
  call: string,
  node: Mailbox<unknown, never>,
  flow: Flow,
  definition: TopicDefinition,
  options: PublishOptions<T>,
): { announce(): () => void; send(subject: string, value: T): void } {
  const topics = carrierOf(call, node, flow, definition)
  const published = servicesOf(node)?.tallies?.of('published', definition.name)
  return {
    announce: () => topics.announce(definition.name),
    send: (subject, value) => {
      if (published !== undefined) published.total++
      const headers = headersOf(call, node, options, value, definition.name)
      // A carrier puts the value into an array, where an Observable would become `undefined`.
      const cell =
        isBareObservable(value) && flow.mesh.codec.tryEncode(asWrapper({ value }), flow.mesh.limits)
      if (cell && 'reason' in cell)
        flow.publishers.refuse(cell, { topic: definition.name, subject, value })
      else topics.publish(definition.name, subject, value, headers)
    },
  }
}

function openFlowOf(
  call: string,
  node: object,
  definition: TopicDefinition,
  subject: string,
): Flow {
  const flow = flowOf(call, node)
  checkDefinition(call, definition, 'topic')
  checkArgument(call, 'subject', subject, A_SUBJECT)
  if (flow.isEnded) throw new ClusterError('CLOSED', `${call}: node ${flow.mesh.pid} is closed`)
  return flow
}

/** The operator `publish` and the function `publishOne`. */
import { type MonoTypeOperatorFunction, tap } from 'rxjs'
import {
  A_FUNCTION,
  anyOf,
  checkArgument,
  checkOptions,
} from '../../common/model/check-arguments.ts'
import { ClusterError } from '../../common/model/cluster-error.ts'
import { countFailure } from '../../common/handlers/failure-reports.ts'
import { markedOperator } from '../../common/runtime/awaited-calls.ts'
import type { Mailbox } from '../../common/ports/mailbox.ts'
import { servicesOf } from '../../common/ports/node-services.ts'
import type { AnySchema, InputOf } from '../../common/ports/schema.ts'
import { type TopicDefinition, checkDefinition } from './definitions.ts'
import { type Flow, flowOf } from './flow.ts'
import { PUBLISH_RULES, type PublishOptions, headersOf } from './outgoing-headers.ts'
import { carrierOf } from './retained/retained-topics.ts'
import { A_SUBJECT } from './topics/subjects.ts'
import { asWrapper } from '../../common/codec/stand-in.ts'
import { isBareObservable } from '../../common/runtime/observable-fields.ts'

const SUBJECTS = anyOf(A_SUBJECT, A_FUNCTION)

/**
 * Publishes each value to the nodes that listen to its subject, including this node, and passes the
 * value through.
 *
 *     orders.pipe(publish(node, Orders, (order) => `eu.${order.state}`)).subscribe()
 *
 * Delivery is at most once and in the publisher's order. A slow listener never slows a publisher: a
 * message that does not fit in the listener's queue, or cannot be encoded, becomes a dead letter.
 * The first value of a topic that cannot be sent also causes a warning. A node that has just
 * started reaches only the peers that it is already connected to; see `node.ready()`. To wait for
 * the listeners, use `whenPublished`.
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
 * @throws ClusterError `INVALID_ARGUMENT` for an invalid subject, and `CLOSED` if the node has
 * closed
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
      // Reject an Observable here. Later it is encoded inside an array, where it would become
      // `undefined`.
      const cell =
        isBareObservable(value) && flow.mesh.codec.tryEncode(asWrapper({ value }), flow.mesh.limits)
      if (cell && 'reason' in cell)
        flow.publishers.refuse(cell, { topic: definition.name, subject, value })
      else topics.publish(definition.name, subject, value, headers)
    },
  }
}

/**
 * Validates the arguments of a single write, and returns the node's `Flow`.
 *
 * @throws ClusterError `CLOSED` if the node has closed
 * @internal
 */
export function openFlowOf(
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

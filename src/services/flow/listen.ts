/** The creation function `listen`. */
import { type Observable, of } from 'rxjs'
import {
  A_SINK,
  type OptionRules,
  checkArgument,
  checkOptions,
} from '../../common/model/check-arguments.ts'
import type { RejectedMessage } from '../../operators/decode-message.ts'
import { traceHandler } from '../../common/handlers/trace-calls.ts'
import { type Sink, emitOrFail } from '../../common/handlers/sink.ts'
import type { Mailbox } from '../../common/ports/mailbox.ts'
import { servicesOf } from '../../common/ports/node-services.ts'
import type { AnySchema, OutputOf } from '../../common/ports/schema.ts'
import { currentContext } from '../../common/runtime/subscriber-context.ts'
import { type TopicDefinition, checkDefinition, decoderOf } from './definitions.ts'
import { flowOf } from './flow.ts'
import { carrierOf } from './retained/retained-topics.ts'
import { A_PATTERN } from './topics/subjects.ts'
import type { Missed, TopicMessage } from './topics/topic-carrier.ts'

/** Options for `listen`. */
export interface ListenOptions {
  /**
   * Called once, when every reachable peer knows about this listener, and after the retained
   * messages have been replayed. An unresponsive peer may hold further retained messages; only
   * `retainedMap` reports that case. With `via: 'bus'`, it means only that this node's own NATS
   * server knows the listener.
   *
   * A paused peer delays it by up to 6 s. On a retained topic, it also waits for slow listeners on
   * this node.
   */
  readonly ready?: Sink<void> | undefined
  /**
   * Notified of each gap in the messages, caused by dropped messages or a lost publisher. A lost
   * publisher is reported at once, and again if it returns with a gap or with late messages.
   */
  readonly missed?: Sink<Missed> | undefined
  /**
   * Receives each message that does not match the schema. If omitted, the first such message causes
   * a warning.
   */
  readonly rejected?: Sink<RejectedMessage> | undefined
}

const FOR_QUEUE = ': to reach one of several workers, offer a request, and send it to oneOf()'
const LISTEN: OptionRules = {
  optional: { ready: A_SINK, missed: A_SINK, rejected: A_SINK },
  advice: (key) => (key === 'queue' ? FOR_QUEUE : ''),
}

/**
 * Emits a topic's messages whose subjects match a pattern. If the topic has `retain`, the retained
 * messages come first, with `replayed: true`. Otherwise, earlier messages are not replayed.
 *
 *     listen(node, Orders, 'eu.*', { ready, missed }).subscribe(({ pid, subject, msg }) => {})
 *
 * With `retain: 1`, it skips a write that arrives after another publisher's later one, and does not
 * call `missed`. A listener that opens during a backlog may skip to the retained messages, and get
 * a `missed` for the rest. On the publisher's own node, plain and retained messages can pass each
 * other.
 *
 * If you add `repeat` or `retry` with a `delay`, put `takeUntil(node.closing)` after it.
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
    // Run the listener in the subscriber's async context. A local message would otherwise carry the
    // `AsyncLocalStorage` of the first publisher in its packet.
    const context = currentContext()
    const run = (work: () => void): void => {
      // Skip the callback if the listener unsubscribed while the notification was queued.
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

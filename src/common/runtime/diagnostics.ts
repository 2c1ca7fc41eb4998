/**
 * The `node:diagnostics_channel` channels on which nodes and operators publish their activity.
 * Check `hasSubscribers` before each use, so that nothing is allocated without a subscriber.
 */
import { channel, tracingChannel } from 'node:diagnostics_channel'
import type { Channel, TracingChannel } from 'node:diagnostics_channel'
import { type MonoTypeOperatorFunction, Observable, tap } from 'rxjs'
import type {
  DeadLetterMessage,
  EventMessage,
  LateReplyMessage,
  OperationMessage,
  SendMessage,
} from '../model/diagnostic-message.ts'
import { textProperty } from '../base/thrown-text.ts'
import type { Envelope, EnvelopeHeaders, OutgoingEnvelope } from '../model/envelope.ts'
import type { NodeEvent } from '../model/node-event.ts'
import type { Receipts } from '../ports/mailbox.ts'
import { inSubscriberContext } from './subscriber-context.ts'

/** The diagnostics channels for single events, as opposed to tracing channels. */
export const CHANNELS = {
  send: channel('rx-cluster:send') as Channel<unknown, SendMessage>,
  deadLetter: channel('rx-cluster:dead-letter') as Channel<unknown, DeadLetterMessage>,
  lateReply: channel('rx-cluster:late-reply') as Channel<unknown, LateReplyMessage>,
  link: channel('rx-cluster:link') as Channel<unknown, EventMessage>,
  event: channel('rx-cluster:event') as Channel<unknown, EventMessage>,
}

type Operations<E> = TracingChannel<unknown, OperationMessage<E>>

/** The tracing channels: each has the events `start`, `end`, `asyncStart`, `asyncEnd`, `error`. */
export const OPERATIONS = {
  deliver: tracingChannel('rx-cluster.deliver') as Operations<OutgoingEnvelope>,
  request: tracingChannel('rx-cluster.request') as Operations<OutgoingEnvelope>,
  reply: tracingChannel('rx-cluster.reply') as Operations<Envelope>,
}

/**
 * Publishes an outgoing envelope on the `send` diagnostics channel.
 * @returns the envelope, with any headers that a subscriber has set
 */
export function publishSend(
  mailbox: object,
  envelope: OutgoingEnvelope,
  topic?: string,
): OutgoingEnvelope {
  const message: SendMessage = { mailbox, envelope, ...(topic !== undefined && { topic }) }
  CHANNELS.send.publish(message)
  return withHeaders(message)
}

/** Publishes a node's event on the matching diagnostics channel. */
export function publishEvent(mailbox: object, event: NodeEvent): void {
  const events = event.type === 'link' ? CHANNELS.link : CHANNELS.event
  if (events.hasSubscribers) events.publish({ mailbox, event })
}

/** Marks a traced operation as failed, even though its Observable does not error. */
export type FailOperation = (error: unknown) => void

/**
 * Traces each subscription to `source` on a tracing channel. It publishes `start` before
 * subscribing, and `end` afterwards. When the subscription ends, it publishes `error` if it failed,
 * and then `asyncStart` and `asyncEnd`.
 *
 * @param source is called with the envelope, including any headers that a tracing subscriber has
 *   set
 */
export function traceSubscriptions<E extends object, T>(
  channels: Operations<E>,
  {
    mailbox,
    envelope,
    name,
    topic,
    signal,
  }: Pick<OperationMessage<E>, 'mailbox' | 'envelope' | 'name' | 'topic'> & {
    readonly signal?: AbortSignal | undefined
  },
  source: (envelope: E, fail: FailOperation, message: OperationMessage<E>) => Observable<T>,
): Observable<T> {
  const traced = new Observable<T>((subscriber) => {
    const message: OperationMessage<E> = {
      mailbox,
      envelope,
      ...(name && { name }),
      ...(topic && { topic }),
    }
    const subscribe = (): void => {
      const fail: FailOperation = (error) => publishError(channels, message, error)
      source(withHeaders(message), fail, message)
        .pipe(publishEnd(channels, message, signal))
        .subscribe(subscriber)
    }
    channels.start.runStores(message, () => {
      if (message.run === undefined) subscribe()
      else message.run(subscribe)
    })
    channels.end.publish(message)
  })
  // Restore the subscriber's async context, except for a handler, whose values must stay in its own
  // span.
  return Object.is(channels, OPERATIONS.reply) ? traced : inSubscriberContext(traced)
}

/**
 * Traces a call of `deliver`. The operation starts at the call, because the envelope is encoded
 * then, and ends when the subscription to its receipts ends.
 */
export function traceDelivery(
  mailbox: object,
  envelope: OutgoingEnvelope,
  deliver: (envelope: OutgoingEnvelope) => Receipts,
): Receipts {
  const channels = OPERATIONS.deliver
  const message: OperationMessage = { mailbox, envelope }
  const receipts = channels.start.runStores(message, () => deliver(withHeaders(message)))
  const { msgId } = receipts
  message.msgId = msgId
  channels.end.publish(message)
  return Object.assign(receipts.pipe(publishEnd(channels, message), inSubscriberContext), { msgId })
}

function publishEnd<E extends object, T>(
  channels: Operations<E>,
  message: OperationMessage<E>,
  signal?: AbortSignal,
): MonoTypeOperatorFunction<T> {
  return tap({
    error: (error: unknown) => publishError(channels, message, error),
    unsubscribe: () => {
      // An aborted signal ends its call by unsubscribing. Report a timeout from
      // `AbortSignal.timeout` as an error, not as a cancellation.
      const reason: unknown = signal?.reason
      if (textProperty(reason, 'name') === 'TimeoutError') publishError(channels, message, reason)
    },
    finalize: () => {
      channels.asyncStart.publish(message)
      channels.asyncEnd.publish(message)
    },
  })
}

function publishError<E>(
  channels: Operations<E>,
  message: OperationMessage<E>,
  error: unknown,
): void {
  if ('error' in message) return
  message.error = error
  channels.error.publish(message)
}

/** Returns the envelope of a message, with the headers that a subscriber has set. */
function withHeaders<E extends object>(message: {
  readonly envelope: E
  readonly headers?: EnvelopeHeaders | undefined
}): E {
  const { envelope, headers } = message
  return headers === undefined ? envelope : { ...envelope, headers }
}

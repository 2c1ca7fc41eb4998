/** Creates spans from what nodes publish on `node:diagnostics_channel`. */
import {
  type Context,
  type Span,
  type Tracer,
  context as contexts,
  propagation,
  trace,
} from '@opentelemetry/api'
import type { Channel, ChannelListener } from 'node:diagnostics_channel'
import type { OperationMessage, SendMessage } from '../common/model/diagnostic-message.ts'
import type { Envelope, EnvelopeHeaders, OutgoingEnvelope } from '../common/model/envelope.ts'
import { CHANNELS, OPERATIONS } from '../common/runtime/diagnostics.ts'
import { guarded } from './guarded.ts'
import { ATTRIBUTE } from './names.ts'
import { type NodeTracer, type TracedNode, setError, setProvider } from './spans.ts'
import { startSpan, startStoreSpan } from './spans.ts'
import { STORE_CALLS, type StoreCallMessage } from '../common/runtime/store-calls.ts'
import { extractContext, hasContext, injectContext, validSpanOf } from './trace-context.ts'
import { servicesOf } from '../common/ports/node-services.ts'
import type { Fields } from '../common/base/fields.ts'
import { isLibraryChannel } from '../common/model/channel.ts'

/**
 * The tracer of each node. All nodes of a process share one subscription to the diagnostics
 * channels. The map is weak, because a closed node may never be unsubscribed.
 */
const nodeTracers = new WeakMap<object, NodeTracer>()
let tracedCount = 0
/** The spans of operations that have not ended. */
const openSpans = new WeakMap<object, Span>()
/** Each request's trace context, keyed by the headers object that its deliveries share. */
const requestContexts = new WeakMap<EnvelopeHeaders, Context>()

/**
 * Traces what a node sends and handles.
 * @returns a function that stops tracing
 */
export function traceNode(node: TracedNode, tracer: Tracer, namesCalls: boolean): () => void {
  if (tracedCount++ === 0) subscribe()
  nodeTracers.set(keyOf(node), { node, tracer, namesCalls })
  return () => {
    nodeTracers.delete(keyOf(node))
    if (--tracedCount === 0) unsubscribe()
  }
}

/** Returns the key in `nodeTracers`, which a node shares with its channels. */
function keyOf(mailbox: object): object {
  return servicesOf(mailbox) ?? mailbox
}

/**
 * Starts a request's span, as a root span if necessary. Its deliveries find the context through
 * `requestContexts`.
 */
const startRequest = guarded((message: OperationMessage): void => {
  const found = nodeTracers.get(keyOf(message.mailbox))
  if (found === undefined) return
  const { envelope } = message
  const parent = contexts.active()
  if (isUpkeep(envelope.msg, parent)) return
  const span = startSpan(found, 'request', parent, { peer: envelope.pid, called: message.name })
  openSpans.set(message, span)
  if (hasContext(envelope.headers)) return
  const context = trace.setSpan(parent, span)
  const headers = injectContext(context, message.headers ?? envelope.headers)
  if (headers === undefined || headers === envelope.headers) return
  message.headers = headers
  requestContexts.set(headers, context)
})

const startDelivery = guarded((message: OperationMessage): void => {
  const span = startSend(message)
  if (span !== undefined) openSpans.set(message, span)
})

/**
 * Traces a send through `outbox`, `publish` or `track`. The span ends at once, because they do not
 * report delivery.
 */
const send = guarded((message: SendMessage): void => startSend(message)?.end())

/**
 * Starts a send span. An envelope sent outside a trace, such as a heartbeat, gets no span and
 * carries only baggage.
 */
function startSend(message: SendMessage | OperationMessage): Span | undefined {
  const found = nodeTracers.get(keyOf(message.mailbox))
  if (found === undefined) return undefined
  // An application may pass any value to an outbox.
  const { pid, headers, re, msg } = Object(message.envelope) as Partial<OutgoingEnvelope>
  if (pid === undefined) return undefined
  const requestContext = headers === undefined ? undefined : requestContexts.get(headers)
  const parent = requestContext ?? contexts.active()
  // Skip replies, which the span of their request already covers.
  if (re !== undefined) return undefined
  const isTraced = validSpanOf(parent) !== undefined
  if (!isTraced && propagation.getBaggage(parent) === undefined) return undefined
  if (
    requestContext === undefined &&
    (isLibraryTraffic(message.mailbox, msg) || hasContext(headers))
  )
    return undefined
  if (!isTraced) {
    message.headers = injectContext(parent, message.headers ?? headers)
    return undefined
  }
  const span = startSpan(found, 'send', parent, { peer: pid, topic: message.topic })
  message.headers = injectContext(trace.setSpan(parent, span), message.headers ?? headers)
  return span
}

/** Starts a handler's span in its request's trace. An untraced request gets no span. */
const startReply = guarded((message: OperationMessage<Envelope>): void => {
  const found = nodeTracers.get(keyOf(message.mailbox))
  const { pid, msgId, headers } = message.envelope
  if (found === undefined) return
  let context = extractContext(headers)
  const sender = validSpanOf(context)
  if (sender !== undefined) {
    const { name: called, topic } = message
    const links = [{ context: sender }]
    const span = startSpan(found, 'process', context, { peer: pid, called, topic, links })
    span.setAttribute(ATTRIBUTE.messageId, `${msgId}`)
    openSpans.set(message, span)
    context = trace.setSpan(context, span)
  }
  const { run } = message
  message.run = (handler) =>
    contexts.with(context, run === undefined ? handler : () => run(handler))
})

const fail = guarded((message: OperationMessage<object>): void => {
  const span = openSpans.get(message)
  if (span !== undefined) setError(span, message.error)
})

const end = guarded((message: OperationMessage<object>): void => {
  const span = openSpans.get(message)
  if (span === undefined) return
  openSpans.delete(message)
  if (message.msgId !== undefined) span.setAttribute(ATTRIBUTE.messageId, `${message.msgId}`)
  const node = nodeTracers.get(keyOf(message.mailbox))?.node
  if (message.provider !== undefined && node !== undefined)
    setProvider(span, node, message.provider)
  span.end()
})

/**
 * Starts a store call's span, but only inside a recording span. The new span is not made active,
 * because one request to the store can serve several calls.
 */
const startStoreCall = guarded((message: StoreCallMessage): void => {
  const found = nodeTracers.get(keyOf(message.mailbox))
  const parent = contexts.active()
  if (found === undefined || trace.getSpan(parent)?.isRecording() !== true) return
  let span: Span | undefined = startStoreSpan(found, message, parent)
  message.end = guarded((failure?: { readonly error: unknown }): void => {
    if (span !== undefined && failure !== undefined) setError(span, failure.error)
    span?.end()
    span = undefined
  })
})

const SUBSCRIPTIONS = [
  [CHANNELS.send, send],
  [STORE_CALLS, startStoreCall],
  [OPERATIONS.request.start, startRequest],
  [OPERATIONS.deliver.start, startDelivery],
  [OPERATIONS.reply.start, startReply],
  ...Object.values(OPERATIONS).flatMap((operation) => [
    [operation.error, fail] as const,
    [operation.asyncEnd, end] as const,
  ]),
] as readonly (readonly [Channel, ChannelListener])[]

function subscribe(): void {
  for (const [channel, subscriber] of SUBSCRIPTIONS) channel.subscribe(subscriber)
}

function unsubscribe(): void {
  for (const [channel, subscriber] of SUBSCRIPTIONS) channel.unsubscribe(subscriber)
}

/**
 * Recognizes messages of Raft, stores and streams. It also checks their shape, since a custom
 * mailbox has no channel name.
 */
function isLibraryTraffic(mailbox: { readonly name?: string }, msg: unknown): boolean {
  const fields = Object(msg) as Fields
  const isRaft = 'raft' in fields && 'identity' in fields && 'message' in fields
  return isLibraryChannel(mailbox.name) || isRaft || isStoreRequest(fields)
}

/**
 * Returns whether a store request is background traffic, which gets no span: a poll for changes, or
 * any request outside a recording span. The latter covers lease renewals, which look like writes
 * and inherit the ended span of the call that took the lease.
 */
function isUpkeep(msg: unknown, context: Context): boolean {
  const fields = Object(msg) as Fields
  if (!isStoreRequest(fields)) return false
  const { type } = Object(fields['value']) as Fields
  return type === 'changes' || trace.getSpan(context)?.isRecording() !== true
}

function isStoreRequest({ request }: Fields): boolean {
  return typeof request === 'string' && request.startsWith('rx-cluster/store ')
}

/** Makes spans of what nodes publish on the channels of `node:diagnostics_channel`. */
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

/** One subscription of the channels serves all nodes of a process. */
const nodeTracers = new Map<object, NodeTracer>()
/** The spans of operations that have not ended. */
const openSpans = new WeakMap<object, Span>()
/** The contexts of requests, by the headers object that their deliveries share. */
const requestContexts = new WeakMap<EnvelopeHeaders, Context>()

/** Makes spans of what a node sends and replies to. @returns a function that stops tracing */
export function traceNode(node: TracedNode, tracer: Tracer, namesCalls: boolean): () => void {
  if (nodeTracers.size === 0) subscribe()
  nodeTracers.set(keyOf(node), { node, tracer, namesCalls })
  return () => {
    if (nodeTracers.delete(keyOf(node)) && nodeTracers.size === 0) unsubscribe()
  }
}

/** A node and its channels have one tracer. */
function keyOf(mailbox: object): object {
  return servicesOf(mailbox) ?? mailbox
}

/** A request begins a trace where there is none. Its deliveries find its context by the headers. */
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

/** The outbox does not report when an envelope is delivered: its span is a moment. */
const send = guarded((message: SendMessage): void => startSend(message)?.end())

/** An envelope sent outside a trace, such as a heartbeat, has no span and carries only baggage. */
function startSend(message: SendMessage | OperationMessage): Span | undefined {
  const found = nodeTracers.get(keyOf(message.mailbox))
  if (found === undefined) return undefined
  // An application may pass anything to an outbox.
  const { pid, headers, re, msg } = Object(message.envelope) as Partial<OutgoingEnvelope>
  if (pid === undefined) return undefined
  const requestContext = headers === undefined ? undefined : requestContexts.get(headers)
  const parent = requestContext ?? contexts.active()
  // A reply belongs to the span of its request, which waits for it.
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

/** A handler continues the trace of its request, and begins none. */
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

/** A store's call begins no trace. Its span is not made active, because its requests are shared. */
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

/** Recognizes messages of Raft, stores and streams. A hand-made mailbox has no channel name. */
function isLibraryTraffic(mailbox: { readonly name?: string }, msg: unknown): boolean {
  const fields = Object(msg) as Fields
  const isRaft = 'raft' in fields && 'identity' in fields && 'message' in fields
  return isLibraryChannel(mailbox.name) || isRaft || isStoreRequest(fields)
}

/**
 * Returns whether a request polls for changes, or goes to a store outside of a recording span.
 * Renewals look like writes, and their timers inherit the span of the call that took the lease.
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

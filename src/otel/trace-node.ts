/** Makes spans of what nodes publish on the channels of `node:diagnostics_channel`. */
import {
  type Attributes,
  type Context,
  type Span,
  SpanKind,
  SpanStatusCode,
  type Tracer,
  context as contexts,
  propagation,
  trace,
} from '@opentelemetry/api'
import type { Channel, ChannelListener } from 'node:diagnostics_channel'
import type { OperationMessage, SendMessage } from '../common/model/diagnostic-message.ts'
import type { Envelope, EnvelopeHeaders, OutgoingEnvelope } from '../common/model/envelope.ts'
import { parseHostEndpoint } from '../common/model/endpoint.ts'
import { BROADCAST } from '../common/model/pid.ts'
import type { ClusterNode } from '../node/cluster-node.ts'
import { CHANNELS, OPERATIONS } from '../common/runtime/diagnostics.ts'
import { guarded } from './guarded.ts'
import { ATTRIBUTE, OPERATION, SYSTEM } from './names.ts'
import { extractContext, hasContext, injectContext, validSpanOf } from './trace-context.ts'
import { servicesOf } from '../common/ports/node-services.ts'
import type { Fields } from '../common/base/fields.ts'
import { isLibraryChannel } from '../common/model/channel.ts'

type TracedNode = Pick<ClusterNode, 'cluster' | 'pid' | 'peers'>

/** A node and the tracer that makes its spans. */
interface NodeTracer {
  readonly node: TracedNode
  readonly tracer: Tracer
  readonly namesCalls: boolean
}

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
  const span = startSpan(found, 'request', SpanKind.CLIENT, envelope.pid, parent, message.name)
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
  const span = startSpan(found, 'send', SpanKind.PRODUCER, pid, parent)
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
    const span = startSpan(found, 'process', SpanKind.CONSUMER, pid, context, message.name, [
      { context: sender },
    ])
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
  if (span === undefined) return
  const { error } = message
  const { code, name, message: text } = Object(error) as Partial<Record<string, unknown>>
  const type = [code, name].find((one) => typeof one === 'string') ?? '_OTHER'
  span.setAttribute(ATTRIBUTE.errorType, type as string)
  span.setStatus({ code: SpanStatusCode.ERROR, message: String(text ?? error) })
})

const end = guarded((message: OperationMessage<object>): void => {
  const span = openSpans.get(message)
  if (span === undefined) return
  openSpans.delete(message)
  if (message.msgId !== undefined) span.setAttribute(ATTRIBUTE.messageId, `${message.msgId}`)
  span.end()
})

function startSpan(
  { node, tracer, namesCalls }: NodeTracer,
  operation: keyof typeof OPERATION,
  kind: SpanKind,
  peer: number,
  parent: Context,
  called?: string,
  links: readonly { readonly context: ReturnType<Span['spanContext']> }[] = [],
): Span {
  const { name, type } = OPERATION[operation]
  const attributes: Attributes = {
    [ATTRIBUTE.system]: SYSTEM,
    [ATTRIBUTE.operationName]: name,
    [ATTRIBUTE.destination]: node.cluster,
    [ATTRIBUTE.node]: node.pid,
    ...(peer === BROADCAST ? {} : { [ATTRIBUTE.peer]: peer }),
    ...(type === undefined ? {} : { [ATTRIBUTE.operationType]: type }),
    ...(kind === SpanKind.CONSUMER ? {} : addressOf(node, peer)),
    ...(called === undefined
      ? {}
      : { [ATTRIBUTE.rpcSystem]: SYSTEM, [ATTRIBUTE.rpcMethod]: called }),
  }
  return tracer.startSpan(
    namesCalls && called !== undefined ? called : `${name} ${node.cluster}`,
    { kind, attributes, links: [...links] },
    parent,
  )
}

function addressOf({ peers }: TracedNode, pid: number): Attributes {
  const endpoint = parseHostEndpoint(peers.value.get(pid)?.endpoint ?? '')
  if (endpoint === undefined) return {}
  return { [ATTRIBUTE.serverAddress]: endpoint.host, [ATTRIBUTE.serverPort]: endpoint.port }
}

const SUBSCRIPTIONS = [
  [CHANNELS.send, send],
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

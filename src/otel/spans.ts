/** Creates spans and sets their attributes. */
import { type Attributes, type Context, type Link, type Span, SpanKind } from '@opentelemetry/api'
import { SpanStatusCode, type Tracer } from '@opentelemetry/api'
import { parseHostEndpoint } from '../common/model/endpoint.ts'
import type { Peer } from '../common/model/peer.ts'
import { BROADCAST, type Pid } from '../common/model/pid.ts'
import type { StoreCallMessage } from '../common/runtime/store-calls.ts'
import type { ClusterNode } from '../node/cluster-node.ts'
import { ATTRIBUTE, OPERATION, SYSTEM } from './names.ts'

export type TracedNode = Pick<ClusterNode, 'cluster' | 'pid' | 'peers'>

/** A node and the tracer that makes its spans. */
export interface NodeTracer {
  readonly node: TracedNode
  readonly tracer: Tracer
  readonly namesCalls: boolean
}

/** What a span is about. */
export interface SpanSubject {
  readonly peer: Pid
  /** The name of the call's definition, or its NestJS service and pattern. */
  readonly called?: string | undefined
  readonly topic?: string | undefined
  readonly links?: Link[]
}

const KINDS = { request: SpanKind.CLIENT, send: SpanKind.PRODUCER, process: SpanKind.CONSUMER }

/** Caches the address attributes of each peer, to avoid parsing its endpoint for every span. */
const addresses = new WeakMap<Peer, Attributes>()

/** Starts the span of a messaging operation. */
export function startSpan(
  { node, tracer, namesCalls }: NodeTracer,
  operation: keyof typeof OPERATION,
  parent: Context,
  { peer, called, topic, links = [] }: SpanSubject,
): Span {
  const { name, type } = OPERATION[operation]
  const attributes: Attributes = {}
  attributes[ATTRIBUTE.system] = SYSTEM
  attributes[ATTRIBUTE.operationName] = name
  attributes[ATTRIBUTE.destination] = node.cluster
  attributes[ATTRIBUTE.node] = node.pid
  if (peer !== BROADCAST) attributes[ATTRIBUTE.peer] = peer
  if (type !== undefined) attributes[ATTRIBUTE.operationType] = type
  if (topic !== undefined) attributes[ATTRIBUTE.topic] = topic
  if (operation !== 'process') Object.assign(attributes, addressOf(node, peer))
  if (called !== undefined) {
    attributes[ATTRIBUTE.rpcSystem] = SYSTEM
    attributes[ATTRIBUTE.rpcMethod] = called
  }
  const title = namesCalls && called !== undefined ? called : `${name} ${node.cluster}`
  return tracer.startSpan(title, { kind: KINDS[operation], attributes, links }, parent)
}

/** Starts the span of a store call. */
export function startStoreSpan(
  { node, tracer }: NodeTracer,
  { call, group }: StoreCallMessage,
  parent: Context,
): Span {
  const attributes = {
    [ATTRIBUTE.dbSystem]: SYSTEM,
    [ATTRIBUTE.dbOperation]: call,
    [ATTRIBUTE.dbNamespace]: group,
    [ATTRIBUTE.node]: node.pid,
  }
  return tracer.startSpan(`${call} ${group}`, { kind: SpanKind.CLIENT, attributes }, parent)
}

/** Records on a span which provider `oneOf` has chosen. */
export function setProvider(span: Span, node: TracedNode, pid: Pid): void {
  span.setAttribute(ATTRIBUTE.peer, pid)
  span.setAttributes(addressOf(node, pid))
}

/** Marks a span as failed. */
export function setError(span: Span, error: unknown): void {
  const { code, name, message: text } = Object(error) as Partial<Record<string, unknown>>
  const type = [code, name].find((one) => typeof one === 'string') ?? '_OTHER'
  span.setAttribute(ATTRIBUTE.errorType, type as string)
  span.setStatus({ code: SpanStatusCode.ERROR, message: String(text ?? error) })
}

function addressOf({ peers }: TracedNode, pid: Pid): Attributes {
  const peer = peers.value.get(pid)
  if (peer === undefined) return {}
  const known = addresses.get(peer)
  if (known !== undefined) return known
  const { host, port } = parseHostEndpoint(peer.endpoint) ?? {}
  const address =
    host === undefined ? {} : { [ATTRIBUTE.serverAddress]: host, [ATTRIBUTE.serverPort]: port }
  addresses.set(peer, address)
  return address
}

/**
 * A Nest service is one stream and one topic. The pattern travels in the request, so an unknown one
 * is answered at once. Payloads are JSON, so they are converted exactly as over Nest's TCP
 * transport.
 */
import { type MonoTypeOperatorFunction, tap } from 'rxjs'
import { isObject } from '../../common/base/fields.ts'
import { type CallMeter, NEST_PREFIX } from '../../services/flow/call-meters.ts'
import {
  type StreamDefinition,
  type TopicDefinition,
  decoderOf,
} from '../../services/flow/definitions.ts'
import {
  ATTEMPTS_MAX,
  type CallPolicy,
  type CallSetup,
  type History,
} from '../../services/flow/streams/calling/call-setup.ts'
import { withoutStack } from '../../services/flow/streams/calling/calls.ts'
import { type ServiceId, serviceId } from '../../services/flow/streams/shared/service-id.ts'
import { DEMAND, DEMAND_BYTES } from '../../services/flow/streams/stream-call.ts'
import type { EnvelopeHeaders } from '../../common/model/envelope.ts'
import type { FlowRequest } from '../../common/ports/flow-port.ts'
import { type Rule, withMethods } from '../../common/model/check-arguments.ts'
import { A_TEXT } from '../../common/handlers/service-rules.ts'

/** A call of `send` or `emit`. */
export interface Packet {
  readonly pattern: string
  /**
   * The pattern that the application passed to a client without `service`. It differs from
   * `pattern` if the matching handler has wildcards.
   */
  readonly subject?: string | undefined
  readonly data?: unknown
  readonly metadata?: Record<string, string> | undefined
  /** All values of each header that has several. `metadata` has the first. */
  readonly repeated?: Record<string, string[]> | undefined
  readonly isEvent?: true | undefined
  /** The key of the only queue that may take this event: see `queueKeysOf`. */
  readonly queue?: string | undefined
  /** Set on every request, or a server of 0.16.0 cancels the handler when its caller leaves. */
  readonly isDecoupled?: true | undefined
  /** Together with the sender's name `from`, identifies an event that may be resent. */
  readonly id?: number | undefined
  readonly from?: string | undefined
}

/** The definitions that the servers and clients of a service share. */
export interface Service {
  readonly stream: StreamDefinition<typeof isText, typeof isText>
  readonly topic: TopicDefinition<typeof isText>
  readonly id: ServiceId
}

/** How long a call waits for an instance, and how long it survives the loss of its connection. */
export type Timing = Pick<CallSetup, 'timeoutMs' | 'graceMs'>

/**
 * The reserved pattern that `pingCheck` sends. It needs no handler, because any reply proves that
 * an instance is up.
 */
export const PING = 'rx-cluster/ping'

/** The pattern with which a closing server asks whether another instance has room for a call. */
export const PROBE = 'rx-cluster/probe'

/** The pattern of a batch of events. Its data lists their JSON texts. */
export const BATCH = 'rx-cluster/batch'

/**
 * The reply that refuses an event for another queue. The load balancer sends an instance such an
 * event if the last member of that queue has just gone.
 */
export const OTHER_QUEUE = 'other queue'

/** The error of an event that was refused with `OTHER_QUEUE`. */
export const NO_MEMBER: Error = withoutStack('NOT_SERVED', 'its queue has no reachable instance')

/** Turns the reply `OTHER_QUEUE` into the error `NO_MEMBER`. */
export const failAtOtherQueue: MonoTypeOperatorFunction<unknown> = tap((reply) => {
  if (reply === OTHER_QUEUE) throw NO_MEMBER
})

/** The required options of a server and a client. */
export const SERVICE_RULES: Readonly<Record<'node' | 'service', Rule>> = {
  node: withMethods('a node, such as the CLUSTER_NODE provider', 'deliver', 'bound'),
  service: {
    expected: 'a name of 1 to 248 bytes',
    accepts: (value) => isText(value) && value !== '' && A_TEXT.accepts(NEST_PREFIX + value),
  },
}

/** Returns the definitions of a service. */
export function defineService(service: string): Service {
  const name = NEST_PREFIX + service
  return {
    stream: { kind: 'stream', name, request: isText, value: isText },
    topic: { kind: 'topic', name, value: isText },
    id: serviceId('stream', name),
  }
}

/** Builds the setup for one call to a service's stream. */
export function callSetup(
  { id }: Service,
  { target, value }: Pick<FlowRequest, 'target' | 'value'>,
  headers: EnvelopeHeaders | undefined,
  { timeoutMs, graceMs }: Timing,
  policy?: CallPolicy,
  meter?: CallMeter,
  history?: History,
): CallSetup {
  return {
    target,
    service: id,
    value,
    headers,
    timeoutMs,
    scheduler: undefined,
    idempotent: false,
    attempts: { left: ATTEMPTS_MAX },
    history,
    childCalls: undefined,
    decode: decoderOf(isText),
    demand: DEMAND,
    demandBytes: DEMAND_BYTES,
    graceMs,
    valve: undefined,
    followKey: undefined,
    channel: undefined,
    policy,
    meter,
  }
}

/** Returns undefined for a value that is not a packet. */
export function parsePacket(text: unknown): Packet | undefined {
  try {
    const packet: unknown = isText(text) && JSON.parse(text)
    return isObject(packet) && isText(packet['pattern']) ? (packet as unknown as Packet) : undefined
  } catch {
    return undefined
  }
}

function isText(value: unknown): value is string {
  return typeof value === 'string'
}

/**
 * A Nest service is one stream and one topic. The pattern travels in the request, so an unknown one
 * is answered at once. Payloads are JSON, so they are converted exactly as over Nest's TCP transport.
 */
import { isObject } from '../base/fields.ts'
import type { StreamDefinition, TopicDefinition } from '../flow/definitions.ts'
import { type Rule, withMethods } from '../model/check-arguments.ts'
import { A_TEXT } from '../operators/internal/service-rules.ts'
import { ClientProxy } from '@nestjs/microservices'
import { ClusterError } from '../model/cluster-error.ts'

/** A call of `send` or `emit`. */
export interface Packet {
  readonly pattern: string
  readonly data?: unknown
  readonly metadata?: Record<string, string> | undefined
  readonly isEvent?: true | undefined
}

/** The definitions that the servers and clients of a service share. */
export interface Service {
  readonly stream: StreamDefinition<typeof isText, typeof isText>
  readonly topic: TopicDefinition<typeof isText>
}

const PREFIX = 'nestjs/'

/** The required options of a server and a client. */
export const SERVICE_RULES: Readonly<Record<string, Rule>> = {
  node: withMethods('a node, such as the provider CLUSTER_NODE', 'deliver', 'bound'),
  service: {
    expected: 'a name of 1 to 248 bytes',
    accepts: (value) => isText(value) && value !== '' && A_TEXT.accepts(PREFIX + value),
  },
}

/** Returns the definitions of a service. @throws ClusterError `TRANSPORT_UNAVAILABLE` */
export function defineService(service: string): Service {
  // A peer range would make npm refuse the whole package in a project with an older Nest.
  if (!Object.hasOwn(ClientProxy.prototype, 'status')) {
    throw new ClusterError('TRANSPORT_UNAVAILABLE', 'rx-cluster/nestjs needs NestJS 11 or later')
  }
  const name = PREFIX + service
  return {
    stream: { kind: 'stream', name, request: isText, value: isText },
    topic: { kind: 'topic', name, value: isText },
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

/** Serializes the calls of a client. */
import { NatsRecord, type ReadPacket } from '@nestjs/microservices'
import type { Packet } from '../shared/service.ts'

/** The fields of a packet that say how to handle it. */
type Kind = Pick<Packet, 'isEvent' | 'isDecoupled'>
/** The packet flags of an event. */
export const EVENT: Kind = { isEvent: true }
/** The packet flags of a request. */
export const REQUEST: Kind = { isDecoupled: true }

/**
 * Returns a packet's JSON without its first fields, which differ by route. Serializing up front
 * keeps later changes to the data out of a waiting call.
 */
export function bodyOf(
  subject: string | undefined,
  { data, metadata }: ReadPacket,
  { isEvent, isDecoupled }: Kind,
): string {
  let repeated: Packet['repeated']
  if (data instanceof NatsRecord) {
    metadata = { ...metadata }
    for (const [name, values] of entriesOf(data.headers ?? {})) {
      metadata[name] = Array.isArray(values) ? (values[0] ?? '') : values
      if (Array.isArray(values) && values.length > 1) (repeated ??= {})[name] = values
    }
    data = data.data
  }
  const body: Omit<Packet, 'pattern'> = { subject, data, metadata, repeated, isEvent, isDecoupled }
  return JSON.stringify(body).slice(1)
}

/** Returns the JSON of a packet. */
export function textOf(pattern: string, body: string): string {
  return `{"pattern":${JSON.stringify(pattern)},${body}`
}

/** Addresses the JSON of an event to one queue. */
export function forQueue(text: string, key: string): string {
  return `{"queue":${JSON.stringify(key)},${text.slice(1)}`
}

/** Returns the entries of NATS headers, or of a plain object. */
function entriesOf(headers: object): Iterable<[string, string | string[]]> {
  return Symbol.iterator in headers
    ? (headers as Iterable<[string, string[]]>)
    : Object.entries(headers)
}

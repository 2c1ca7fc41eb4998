/** The identifiers of services. */

/** Identifies a service by kind and name, because a stream and a request may share a name. */
export interface ServiceId {
  readonly kind: 'stream' | 'request'
  readonly name: string
  /** The name used in packets and in the directory, such as `stream ticks`. */
  readonly wire: string
}

/** The limit on cached ids of each kind, because names may be generated from data. */
const CACHED_MAX = 1_024
/**
 * Cached ids. The wire name is a key in several maps, and a newly built string would be hashed
 * again.
 */
const CACHED = { stream: new Map<string, ServiceId>(), request: new Map<string, ServiceId>() }

/** Returns the id of a stream or a request. */
export function serviceId(kind: ServiceId['kind'], name: string): ServiceId {
  const ids = CACHED[kind]
  let id = ids.get(name)
  if (id === undefined) {
    if (ids.size >= CACHED_MAX) ids.clear()
    ids.set(name, (id = { kind, name, wire: `${kind} ${name}` }))
  }
  return id
}

/** Formats a service for an error message, such as `stream "ticks"`. */
export function quoteService({ kind, name }: ServiceId): string {
  return `${kind} "${name}"`
}

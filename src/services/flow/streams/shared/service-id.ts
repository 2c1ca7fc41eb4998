/** What identifies a service. */

/** A stream and a request may have the same name. */
export interface ServiceId {
  readonly kind: 'stream' | 'request'
  readonly name: string
  /** Its name in packets and in the directory: `stream ticks`. */
  readonly wire: string
}

/** A name may be made from data. */
const CACHED_MAX = 1_024
/** A wire name is a key of several maps, and one that is built anew must be hashed anew. */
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

/** Names a service in a message: `stream "ticks"`. */
export function quoteService({ kind, name }: ServiceId): string {
  return `${kind} "${name}"`
}

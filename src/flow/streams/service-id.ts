/** What identifies a service. */

/** A stream and a request may have the same name. */
export interface ServiceId {
  readonly kind: 'stream' | 'request'
  readonly name: string
  /** Its name in packets and in the directory: `stream ticks`. */
  readonly wire: string
}

/** Returns the id of a stream or a request. */
export function serviceId(kind: ServiceId['kind'], name: string): ServiceId {
  return { kind, name, wire: `${kind} ${name}` }
}

/** Names a service in a message: `stream "ticks"`. */
export function quoteService({ kind, name }: ServiceId): string {
  return `${kind} "${name}"`
}

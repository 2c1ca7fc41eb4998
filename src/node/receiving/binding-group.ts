/**
 * Combines several bindings (listening sockets) of one node into one.
 *
 * Each binding assigns connection ids independently, so ids could collide. The ids of all bindings
 * but the first are therefore prefixed with the binding's endpoint.
 */
import type { Pid } from '../../common/model/pid.ts'
import type { Binding, ConnectionId, Frame } from '../../common/ports/transport.ts'

/**
 * Separates the endpoint from the connection id. ZeroMQ callers choose their own ids, but those are
 * Latin-1, so they cannot contain this character.
 */
const SEPARATOR = '→'

/** Returns the prefix for the connection ids of an additional binding. */
export function prefixOf(endpoint: string): string {
  return endpoint + SEPARATOR
}

/** A node's original binding plus any that were added later. */
export class BindingGroup implements Binding {
  /** The bindings that have not closed yet, keyed by endpoint. */
  readonly bindings: Map<string, Binding>
  readonly #first: string

  constructor(endpoint: string, first: Binding) {
    this.#first = endpoint
    this.bindings = new Map([[endpoint, first]])
  }

  /** Returns the local endpoint that accepted a connection. */
  endpointOf(connection: ConnectionId): string {
    const end = connection.indexOf(SEPARATOR)
    return end < 0 ? this.#first : connection.slice(0, end)
  }

  send(connection: ConnectionId, frame: Frame): void {
    this.#bindingOf(connection)?.send(ownIdOf(connection), frame)
  }

  throttle(connection: ConnectionId, frame: Frame): void {
    this.#bindingOf(connection)?.throttle?.(ownIdOf(connection), frame)
  }

  provenPids(connection: ConnectionId): readonly Pid[] {
    return this.#bindingOf(connection)?.provenPids?.(ownIdOf(connection)) ?? []
  }

  disconnect(pid: Pid): void {
    for (const binding of this.bindings.values()) binding.disconnect?.(pid)
  }

  close(lingerMs: number): void {
    for (const binding of this.bindings.values()) binding.close(lingerMs)
  }

  /** Removes a closed binding. Returns whether it was the last one in the group. */
  onClosed(endpoint: string, binding: Binding): boolean {
    if (this.bindings.get(endpoint) !== binding) return false
    this.bindings.delete(endpoint)
    return this.bindings.size === 0
  }

  #bindingOf(connection: ConnectionId): Binding | undefined {
    return this.bindings.get(this.endpointOf(connection))
  }
}

function ownIdOf(connection: ConnectionId): ConnectionId {
  return connection.slice(connection.indexOf(SEPARATOR) + 1)
}

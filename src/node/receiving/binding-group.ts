/**
 * Several bindings of one node, used as one.
 *
 * Each binding numbers its connections by itself, so two may give out the same id. The ids of all
 * but the first therefore begin with the endpoint of their binding.
 */
import type { Pid } from '../../common/model/pid.ts'
import type { Binding, ConnectionId, Frame } from '../../common/ports/transport.ts'

/** A caller may choose its id on ZeroMQ, but only from Latin-1, which lacks this character. */
const SEPARATOR = '→'

/** Returns what the ids of a further binding begin with. */
export function prefixOf(endpoint: string): string {
  return endpoint + SEPARATOR
}

/** A first binding, and those that were added to it. */
export class BindingGroup implements Binding {
  /** The bindings that have yet to report their close, by their endpoints. */
  readonly bindings: Map<string, Binding>
  readonly #first: string

  constructor(endpoint: string, first: Binding) {
    this.#first = endpoint
    this.bindings = new Map([[endpoint, first]])
  }

  /** Returns the endpoint that a connection has called. */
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

  /** Notes that a binding has closed. Returns whether it was the last one of this group. */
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

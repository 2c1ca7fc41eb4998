/**
 * An in-memory network. It holds the bound endpoints, and lets a test cut or refuse connections.
 */
import {
  type Endpoint,
  endpointError,
  formatEndpoint,
  isAnyHost,
  parseEndpoint,
} from '../../../common/model/endpoint.ts'
import type { BindingSecurity } from '../../../common/ports/connection-security.ts'
import type { MemoryPipe, PipeEnd } from './memory-pipe.ts'
import { systemError } from '../../../common/base/system-error.ts'

/** The first port that is assigned for port 0: the start of the dynamic range in RFC 6335. */
const FIRST_FREE_PORT = 49_152

/** The owner of a bound endpoint. */
export interface Bound {
  /** The bound endpoint, including the port that was chosen. */
  readonly endpoint: string
  readonly security: BindingSecurity | undefined
  /** Opens a pipe for a connection to `endpoint`. */
  accept(endpoint: string, dialer: PipeEnd): MemoryPipe
}

interface BindError extends Error {
  readonly code: string
}

/**
 * The namespace of endpoints within one process. Transports on the same network can reach each
 * other.
 *
 * Tests can inject faults: `cut` breaks connections, and `refuse` blocks new ones.
 */
export class MemoryNetwork {
  readonly #bound = new Map<Bound, Endpoint>()
  readonly #pipes = new Map<MemoryPipe, Bound>()
  readonly #refusing = new Set<string>()
  #nextPort = FIRST_FREE_PORT
  #nextConnection = 1

  /** The number of open bindings and connections. It is 0 when everything is closed. */
  get open(): number {
    return this.#bound.size + this.#pipes.size
  }

  /**
   * Breaks every connection to `endpoint`, on both sides; frames on the wire are lost.
   *
   * @param endpoint the endpoint that was connected to, or the one that was bound
   */
  cut(endpoint: string): void {
    for (const [pipe, bound] of this.#pipes) {
      if (pipe.endpoint === endpoint || bound.endpoint === endpoint) {
        pipe.sever(`the connection to ${pipe.endpoint} was cut`)
      }
    }
  }

  /**
   * Refuses new connections to `endpoint`, as if nothing were listening, until called with `false`.
   * Existing connections stay open.
   *
   * @param endpoint the endpoint that was connected to, or the one that was bound
   */
  refuse(endpoint: string, refused: boolean): void {
    if (refused) this.#refusing.add(endpoint)
    else this.#refusing.delete(endpoint)
  }

  /**
   * Binds an endpoint. Port 0 is replaced with a free port.
   *
   * @returns the endpoint, or an error whose `code` is `EINVAL` or `EADDRINUSE`
   * @internal
   */
  bind(bound: Bound, text: string): string | BindError {
    const requested = parseEndpoint(text)
    const error = endpointError(text, 'bind')
    if (requested === undefined || error !== undefined) {
      return systemError('EINVAL', `${text}: expected ${error?.expected}, got ${error?.got}`)
    }
    const endpoint = this.#withPort(requested)
    if (this.#isTaken(endpoint)) return systemError('EADDRINUSE', `${text} is in use`)
    this.#bound.set(bound, endpoint)
    return formatEndpoint(endpoint)
  }

  /**
   * Frees an endpoint at once.
   *
   * @internal
   */
  unbind(bound: Bound): void {
    this.#bound.delete(bound)
  }

  /**
   * Finds the listener that a connection to `endpoint` reaches.
   *
   * @internal
   */
  lookup(endpoint: string): Bound | undefined {
    const target = parseEndpoint(endpoint)
    if (target === undefined || this.#refusing.has(endpoint)) return undefined
    for (const [bound, address] of this.#bound) {
      if (matches(address, target) && !this.#refusing.has(bound.endpoint)) return bound
    }
    return undefined
  }

  /**
   * Returns a new id for a connection.
   *
   * @internal
   */
  nextConnectionId(): string {
    return `connection-${this.#nextConnection++}`
  }

  /**
   * Registers an open pipe, for `cut` and `open`.
   *
   * @internal
   */
  addPipe(pipe: MemoryPipe, bound: Bound): void {
    this.#pipes.set(pipe, bound)
  }

  /**
   * Forgets a closed pipe.
   *
   * @internal
   */
  removePipe(pipe: MemoryPipe): void {
    this.#pipes.delete(pipe)
  }

  #isTaken(endpoint: Endpoint): boolean {
    for (const other of this.#bound.values()) {
      if (matches(other, endpoint) || matches(endpoint, other)) return true
    }
    return false
  }

  #withPort(requested: Endpoint): Endpoint {
    if ('name' in requested || requested.port !== 0) return requested
    for (;;) {
      const endpoint = { ...requested, port: this.#nextPort++ }
      if (!this.#isTaken(endpoint)) return endpoint
    }
  }
}

/**
 * Returns whether a connection to `target` reaches `bound`. A bound wildcard host matches every
 * host.
 */
function matches(bound: Endpoint, target: Endpoint): boolean {
  if ('host' in bound && 'host' in target) {
    const isSameHost = bound.host.toLowerCase() === target.host.toLowerCase()
    return bound.port === target.port && (isSameHost || isAnyHost(bound.host))
  }
  if ('host' in bound || 'host' in target) return false
  return bound.scheme === target.scheme && bound.name === target.name
}

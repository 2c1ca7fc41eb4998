/**
 * The listening socket of a hardened or TLS binding. It accepts with `node:net`, so that each
 * connection can be closed individually.
 */
import { type Server, type Socket, createServer } from 'node:net'
import { once } from 'node:events'
import { rm } from 'node:fs/promises'
import { AddressLimits, type LimitedConnection } from './address-limits.ts'
import { BACKLOG } from './connection-limits.ts'
import type { BoundSocket, BoundSocketHandler } from './bound-socket.ts'
import type { BindOptions, ConnectionId, Frame } from '../../../common/ports/transport.ts'
import { type Endpoint, formatEndpoint } from '../../../common/model/endpoint.ts'
import type { Hardening } from '../../../common/model/hardening.ts'
import { listenAddressOf } from './net-address.ts'
import { runtime } from '../../../common/runtime/runtime.ts'

/**
 * The placeholder address for ipc connections, which have none. They all share the limits of one
 * address.
 */
const LOCAL_ADDRESS = 'this machine'

/** An accepted connection. */
export interface Accepted extends LimitedConnection {
  /**
   * Resolves after the last frame. If the connection was closed for exceeding a limit, the value
   * describes that limit.
   */
  readonly closed: Promise<string | undefined>
  send(frame: Frame): void
  throttle(frame: Frame): void
  /** Closes the connection because it has exceeded a limit. */
  fail(failure: string): void
  close(lingerMs: number): void
}

/**
 * Creates the connection object for a newly accepted socket, which is still paused. `onFrame` never
 * throws.
 */
type Open<C> = (socket: Socket, address: string, onFrame: (frame: Frame) => void) => C

/** A listening socket of `node:net`, and its connections. */
export class Acceptor<C extends Accepted> implements BoundSocket {
  readonly #server: Server = createServer({
    allowHalfOpen: true,
    noDelay: true,
    pauseOnConnect: true,
  })
  readonly #open: Open<C>
  readonly #exempt: BindOptions['exempt']
  readonly #limits: AddressLimits
  readonly #handler: BoundSocketHandler
  readonly #connections = new Map<ConnectionId, C>()
  #lastId = 0

  constructor(
    open: Open<C>,
    limits: Hardening & Pick<BindOptions, 'exempt'>,
    handler: BoundSocketHandler,
  ) {
    this.#open = open
    this.#exempt = limits.exempt
    this.#limits = new AddressLimits(limits.maxConnectionsPerAddress, limits.exempt?.max)
    this.#handler = handler
  }

  get connections(): ReadonlyMap<ConnectionId, C> {
    return this.#connections
  }

  async bind(endpoint: Endpoint): Promise<string> {
    const server = this.#server
    const address = await listenAddressOf(endpoint)
    // Remove a stale socket file. The binding has already checked that no process listens there.
    if ('path' in address) await rm(address.path, { force: true })
    server.on('connection', (socket) =>
      this.#accept(socket, 'path' in address ? LOCAL_ADDRESS : socket.remoteAddress),
    )
    await once(server.listen({ ...address, backlog: BACKLOG, exclusive: true }), 'listening')
    server.on('error', ({ message }) =>
      this.#handler.limited(`cannot accept connections: ${message}`),
    )
    const bound = server.address()
    if (bound === null || typeof bound === 'string' || 'name' in endpoint)
      return formatEndpoint(endpoint)
    const host = bound.family === 'IPv6' ? `[${bound.address}]` : bound.address
    return formatEndpoint({ ...endpoint, host, port: bound.port })
  }

  send(id: ConnectionId, frame: Frame): void {
    const connection = this.#connections.get(id)
    if (connection === undefined) runtime.queueMicrotask(() => this.#handler.disconnected(id))
    else connection.send(frame)
  }

  throttle(id: ConnectionId, frame: Frame): void {
    this.#connections.get(id)?.throttle(frame)
  }

  async close(lingerMs: number): Promise<void> {
    this.#server.close()
    const connections = [...this.#connections.values()]
    for (const connection of connections) connection.close(lingerMs)
    await Promise.all(connections.map(({ closed }) => closed))
  }

  /**
   * Applies the connection limits to a new socket.
   * @param address the remote address, or undefined if the connection was reset before it was
   *   accepted
   */
  #accept(socket: Socket, address: string | undefined): void {
    if (address === undefined) return void socket.destroy()
    const refusal = this.#limits.refusal(address, runtime.nowMs())
    if (refusal === undefined) return void this.#serve(socket, address)
    socket.destroy()
    this.#handler.limited(`a connection was refused, because ${address} ${refusal}`)
  }

  async #serve(socket: Socket, address: string): Promise<void> {
    const id = String(++this.#lastId)
    let hasFrames = false
    const connection: C = this.#open(socket, address, (frame) => {
      if (!hasFrames) {
        const isExempt = this.#exempt?.matches(frame) === true
        const excess = this.#limits.classify(connection, isExempt)
        if (excess !== undefined) return connection.fail(excess)
      }
      hasFrames = true
      this.#handler.frame(id, frame)
    })
    this.#connections.set(id, connection)
    this.#limits.add(connection)
    const failure = await connection.closed
    this.#connections.delete(id)
    this.#limits.remove(connection)
    if (failure !== undefined) {
      this.#handler.limited(`a connection was closed, because ${address} ${failure}`)
    }
    if (hasFrames) this.#handler.disconnected(id)
  }
}

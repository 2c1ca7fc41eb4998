/** A binding over ZeroMQ: its socket, its ipc path and its ZAP domain, from `bind` to `closed`. */
import { runtime } from '../../../common/runtime/runtime.ts'
import type {
  BindOptions,
  Binding,
  BindingHandler,
  ConnectionId,
  Frame,
} from '../../../common/ports/transport.ts'
import { isIpv6, parseAddress } from '../net/address.ts'
import { Acceptor } from '../net/acceptor.ts'
import type { BoundSocket, BoundSocketHandler } from '../net/bound-socket.ts'
import type { Endpoint } from '../../../common/model/endpoint.ts'
import { RouterSocket } from './router-socket.ts'
import type { Sockets } from './sockets.ts'
import { callHandler } from '../net/call-handler.ts'
import { explainBindError } from '../net/bind-error.ts'
import { type SystemError, systemError, toSystemError } from '../../../common/base/system-error.ts'
import { claimPath, requireFreePath } from './ipc-path.ts'
import { AcceptedConnection } from './hardened/accepted-connection.ts'

/** A bound endpoint. */
export class ZmqBinding implements Binding {
  readonly #sockets: Sockets
  readonly #handler: BindingHandler
  #socket: BoundSocket | undefined
  /** The ipc path that is reserved for this binding. */
  #path: string | undefined
  #removePath: (() => void) | undefined
  /**
   * The ZAP domain that identifies this binding to the authentication handler. Undefined without
   * keys.
   */
  #zapDomain: string | undefined
  #closing = false
  #lingerMs = 0

  constructor(sockets: Sockets, endpoint: string, options: BindOptions, handler: BindingHandler) {
    this.#sockets = sockets
    this.#handler = handler
    runtime.queueMicrotask(() => void this.#run(endpoint, options))
  }

  send(connection: ConnectionId, frame: Frame): void {
    if (!this.#closing && frame.length > 0) this.#socket?.send(connection, frame)
  }

  throttle(connection: ConnectionId, frame: Frame): void {
    this.#socket?.throttle?.(connection, frame)
  }

  close(lingerMs: number): void {
    if (this.#closing) return
    this.#closing = true
    this.#lingerMs = lingerMs
    if (this.#socket !== undefined) void this.#release(this.#socket)
  }

  async #run(endpoint: string, options: BindOptions): Promise<void> {
    try {
      const address = parseAddress(endpoint, 'bind')
      if (address.scheme === 'ipc') await this.#reservePath(address.name)
      const { security } = options
      // Register with the ZAP handler before binding, so that no connection arrives before it can
      // be authenticated.
      if (security !== undefined) this.#zapDomain = await this.#sockets.zap.add(security)
      await this.#bind(this.#createSocket(address, options), address)
    } catch (error) {
      this.#fail(toSystemError(error))
    }
  }

  #createSocket(address: Endpoint, options: BindOptions): BoundSocket {
    const sockets = this.#sockets
    const zapDomain = this.#zapDomain
    const handler: BoundSocketHandler = {
      frame: (connection, frame) => this.#notify(() => this.#handler.frame(connection, frame)),
      disconnected: (connection) => this.#notify(() => this.#handler.disconnected(connection)),
      limited: (detail) => this.#notify(() => this.#handler.limited?.(detail)),
    }
    if (options.hardening !== undefined) {
      const parts = { sockets, options, zapDomain }
      return new Acceptor(
        (socket, from, onFrame) => new AcceptedConnection(socket, from, parts, onFrame),
        { ...options.hardening, exempt: options.exempt },
        handler,
      )
    }
    const router = sockets.createRouter(options, isIpv6(address), zapDomain)
    return new RouterSocket(sockets, router, handler)
  }

  async #bind(socket: BoundSocket, address: Endpoint): Promise<void> {
    const endpoint = await socket.bind(address).catch(async (error: unknown) => {
      throw await explainBindError(toSystemError(error), address)
    })
    if (this.#path !== undefined) this.#removePath = claimPath(this.#path)
    if (this.#closing) return this.#release(socket)
    this.#socket = socket
    callHandler(() => this.#handler.bound(endpoint))
  }

  async #reservePath(path: string): Promise<void> {
    const { claimedPaths } = this.#sockets
    // There is nothing to reserve for `*`, where libzmq chooses the path.
    if (path === '*') return
    if (claimedPaths.has(path)) throw systemError('EADDRINUSE', `ipc://${path} is in use`)
    claimedPaths.add(path)
    this.#path = path
    await requireFreePath(path)
  }

  #fail(error: SystemError): void {
    const closing = this.#closing
    this.#closing = true
    if (!closing) callHandler(() => this.#handler.failed(error))
    runtime.queueMicrotask(() => void this.#releaseZap().then(() => this.#notifyClosed()))
  }

  #notify(callback: () => void): void {
    if (!this.#closing) callHandler(callback)
  }

  async #release(socket: BoundSocket): Promise<void> {
    this.#removePath?.()
    await socket.close(this.#lingerMs)
    await this.#releaseZap()
    this.#notifyClosed()
  }

  async #releaseZap(): Promise<void> {
    if (this.#zapDomain !== undefined) await this.#sockets.zap.remove(this.#zapDomain)
  }

  #notifyClosed(): void {
    if (this.#path !== undefined) this.#sockets.claimedPaths.delete(this.#path)
    callHandler(() => this.#handler.closed())
  }
}

/** Runs the listener's TLS handshake on sockets that the acceptor's limits have let through. */
import type { Socket } from 'node:net'
import type { Server, TLSSocket } from 'node:tls'

type OnResult = (result: TLSSocket | Error) => void

/**
 * Runs handshakes on a TLS server that is fed accepted sockets. Its TLS sockets are matched to the
 * original ones by address, because nothing else links them.
 */
export class ServerHandshakes {
  readonly #server: Server
  readonly #pending = new Map<string, OnResult>()

  constructor(server: Server) {
    this.#server = server
    this.#server.on('secureConnection', (socket) => {
      const onResult = this.#pending.get(addressesOf(socket))
      if (onResult === undefined) socket.on('error', () => undefined).destroy()
      else onResult(socket)
    })
    this.#server.on('tlsClientError', (error, socket) => {
      this.#pending.get(addressesOf(socket))?.(error)
      socket.destroy()
    })
  }

  /**
   * Starts the handshake on a socket. If the socket is reset, it just closes, and `onResult` is not
   * called.
   */
  start(socket: Socket, onResult: OnResult): void {
    if (socket.localAddress === undefined) return void socket.destroy()
    const key = addressesOf(socket)
    this.#pending.set(key, onResult)
    socket.once('close', () => {
      if (this.#pending.get(key) === onResult) this.#pending.delete(key)
    })
    // Close as soon as the caller disconnects, so that its handshake slot is freed at once.
    socket.allowHalfOpen = false
    this.#server.emit('connection', socket)
  }
}

function addressesOf({ localAddress, remoteAddress, remotePort }: Socket): string {
  return `${localAddress} ${remoteAddress} ${remotePort}`
}

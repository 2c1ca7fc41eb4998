/** Workarounds for NATS clients before 3.5. Node.js 20 cannot run a later one. */
import { AsyncLocalStorage } from 'node:async_hooks'
import { channel } from 'node:diagnostics_channel'
import type { Socket } from 'node:net'
import type { NatsConnection } from '@nats-io/transport-node'
import { systemError } from '../../../common/base/system-error.ts'
import { destroySocket, protocolOf, wrapDial } from './client-socket.ts'

const NEW_SOCKETS = channel('net.client.socket')

/**
 * Returns whether the client package needs the workarounds. It checks for a newer export, because
 * the package exports no version.
 */
export function isOldPackage(client: object): boolean {
  return !('getTransportFactory' in client)
}

/** Returns whether the client of a connection needs the workarounds. */
export function isOldClient(connection: NatsConnection): boolean {
  return /^3\.[0-4]\./.test(protocolOf(connection).transport?.version ?? '')
}

/**
 * Patches an old client so that it abandons a hanging server, and neither crashes nor leaks sockets
 * while it reconnects.
 */
export function repairReconnects(connection: NatsConnection): void {
  const protocol = protocolOf(connection)
  let socket: Socket | undefined
  const note = (message: unknown): void => void (socket = guarded(message))
  // Destroy the socket on close, because a client that is closed during an attempt cancels its
  // timeout but leaves the socket open.
  void connection.closed().then(() => socket?.destroy())
  wrapDial(connection, async (dial) => {
    // Do not dial if the connection was closed while the client was resolving a host name.
    if (connection.isClosed()) throw systemError('ENOTCONN', 'closed')
    NEW_SOCKETS.subscribe(note)
    const attempt = dial()
    NEW_SOCKETS.unsubscribe(note)
    // Fail the attempt as soon as the server hangs up after the TLS handshake. The client would
    // report that as a timeout.
    const { connectError, transport } = protocol
    void transport?.closed?.().then((error) => connectError?.(error ?? new Error('closed')))
    await attempt.catch((error: unknown) => {
      socket?.destroy()
      throw error
    })
  })
  void (async () => {
    for await (const { type } of connection.status()) {
      if (type === 'staleConnection') destroySocket(connection)
    }
  })()
}

/**
 * Runs `connect`, and destroys the sockets that the client abandons during it. When an attempt
 * times out, an old client leaves its socket open, which keeps the process alive. Other sockets are
 * not affected.
 *
 * @param onFailed called with the sockets before they are destroyed, if connecting fails
 */
export async function withoutLeakedSockets<T>(
  connect: () => Promise<T>,
  onFailed?: (sockets: readonly Socket[]) => void,
): Promise<T> {
  const scope = new AsyncLocalStorage<Socket[]>()
  const sockets: Socket[] = []
  const note = (message: unknown): void => void scope.getStore()?.push(guarded(message))
  NEW_SOCKETS.subscribe(note)
  try {
    const connection = await scope.run(sockets, connect)
    for (const socket of sockets.slice(0, -1)) socket.destroy()
    return connection
  } catch (error) {
    onFailed?.(sockets)
    for (const socket of sockets) socket.destroy()
    throw error
  } finally {
    NEW_SOCKETS.unsubscribe(note)
    scope.disable()
  }
}

/**
 * Makes a socket keep an error listener. The client removes all listeners between its steps, so a
 * connection reset would crash the process.
 */
function guarded(message: unknown): Socket {
  const { socket } = message as { readonly socket: Socket }
  const removeAll = socket.removeAllListeners.bind(socket)
  socket.removeAllListeners = (...names) => removeAll(...names).on('error', () => undefined)
  return socket
}

/** Workarounds for NATS clients before 3.5. Node.js 20 cannot run a later one. */
import { AsyncLocalStorage } from 'node:async_hooks'
import { channel } from 'node:diagnostics_channel'
import type { Socket } from 'node:net'
import type { NatsConnection } from '@nats-io/transport-node'
import { systemError } from '../../../common/base/system-error.ts'
import { destroySocket, protocolOf, wrapDial } from './client-socket.ts'

const NEW_SOCKETS = channel('net.client.socket')

/** Returns whether a client needs the workarounds. Its package exports no version. */
export function isOldPackage(client: object): boolean {
  return !('getTransportFactory' in client)
}

/** Returns whether the client of a connection needs the workarounds. */
export function isOldClient(connection: NatsConnection): boolean {
  return /^3\.[0-4]\./.test(protocolOf(connection).transport?.version ?? '')
}

/** Makes a connection leave a hanging server, and survive each attempt to reconnect. */
export function repairReconnects(connection: NatsConnection): void {
  const protocol = protocolOf(connection)
  let socket: Socket | undefined
  const note = (message: unknown): void => void (socket = guarded(message))
  // If it is closed during an attempt, it cancels the timeout but keeps the socket.
  void connection.closed().then(() => socket?.destroy())
  wrapDial(connection, async (dial) => {
    // It may have been closed while it resolved a name.
    if (connection.isClosed()) throw systemError('ENOTCONN', 'closed')
    NEW_SOCKETS.subscribe(note)
    const attempt = dial()
    NEW_SOCKETS.unsubscribe(note)
    // It would report a server that hangs up after the TLS handshake as a timeout.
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
 * When an attempt times out, the client leaves its socket open, which keeps the process alive. This
 * guards the sockets that `connect` opens, and ends those that it abandons, but no others.
 *
 * @param onFailed is given the sockets before they are ended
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

/** The client removes all listeners between its steps, where a reset would end the process. */
function guarded(message: unknown): Socket {
  const { socket } = message as { readonly socket: Socket }
  const removeAll = socket.removeAllListeners.bind(socket)
  socket.removeAllListeners = (...names) => removeAll(...names).on('error', () => undefined)
  return socket
}

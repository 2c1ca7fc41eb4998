/** What the NATS client knows of its socket, but has no public interface for. */
import { AsyncLocalStorage } from 'node:async_hooks'
import { channel } from 'node:diagnostics_channel'
import type { Socket } from 'node:net'
import type { NatsConnection } from '@nats-io/transport-node'
import { systemError } from '../net/system-error.ts'

const NEW_SOCKETS = channel('net.client.socket')

interface Internals {
  readonly protocol?: {
    readonly transport?: { readonly socket?: Partial<Socket>; isEncrypted?(): boolean }
    dial?(server: unknown): Promise<void>
  }
}

/** Returns whether the connection uses TLS. */
export function isEncrypted(connection: NatsConnection): boolean {
  const { protocol } = connection as Internals
  return protocol?.transport?.isEncrypted?.() ?? connection.info?.tls_required === true
}

/** The client waits for its writes before it disconnects, which is for ever if the server hangs. */
export function destroySocket(connection: NatsConnection): void {
  const { protocol } = connection as Internals
  protocol?.transport?.socket?.destroy?.()
}

/**
 * The client does not say why an attempt to reconnect has failed. If it is closed during one, it
 * cancels the timeout but keeps the socket, and with it the process. This makes up for both.
 */
export function superviseReconnects(
  connection: NatsConnection,
  onFailed: (server: string, error: unknown) => void,
): void {
  const { protocol } = connection as Internals
  const dial = protocol?.dial?.bind(protocol)
  if (protocol === undefined || dial === undefined) return
  let socket: Socket | undefined
  const note = (message: unknown): void => void (socket = (message as { socket: Socket }).socket)
  void connection.closed().then(() => socket?.destroy())
  protocol.dial = async (server) => {
    // It may have been closed while it resolved a name.
    if (connection.isClosed()) throw systemError('ENOTCONN', 'closed')
    NEW_SOCKETS.subscribe(note)
    const attempt = dial(server)
    NEW_SOCKETS.unsubscribe(note)
    await attempt.catch((error: unknown) => {
      socket?.destroy()
      if (!connection.isClosed()) onFailed(String(server), error)
      throw error
    })
  }
}

/**
 * When an attempt times out, the client leaves its socket open, which keeps the process alive. This
 * ends the sockets that `connect` has opened and abandoned, and no others.
 */
export async function withoutLeakedSockets<T>(connect: () => Promise<T>): Promise<T> {
  const scope = new AsyncLocalStorage<Socket[]>()
  const sockets: Socket[] = []
  const note = (message: unknown): void =>
    void scope.getStore()?.push((message as { socket: Socket }).socket)
  NEW_SOCKETS.subscribe(note)
  try {
    const connection = await scope.run(sockets, connect)
    for (const socket of sockets) if (socket.connecting) socket.destroy()
    return connection
  } catch (error) {
    for (const socket of sockets) socket.destroy()
    throw error
  } finally {
    NEW_SOCKETS.unsubscribe(note)
    scope.disable()
  }
}

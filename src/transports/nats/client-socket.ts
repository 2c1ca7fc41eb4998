/** What the NATS client knows of its socket, but has no public interface for. */
import { AsyncLocalStorage } from 'node:async_hooks'
import { channel } from 'node:diagnostics_channel'
import type { Socket } from 'node:net'
import type { NatsConnection } from '@nats-io/transport-node'

const NEW_SOCKETS = channel('net.client.socket')

interface Internals {
  readonly protocol?: {
    readonly transport?: { readonly socket?: Partial<Socket>; isEncrypted?(): boolean }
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

/** What the NATS client knows of its socket, but has no public interface for. */
import { channel } from 'node:diagnostics_channel'
import type { Socket } from 'node:net'
import type { NatsConnection } from '@nats-io/transport-node'
import { runtime } from '../../ports/runtime.ts'

const DEFAULT_PORT = 4222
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
 * When its first attempt times out on a hanging server, the client leaves a socket open that keeps
 * the process alive. This ends the new sockets to the servers' ports that were silent that long.
 */
export async function withoutLeakedSockets<T>(
  { servers, timeoutMs }: { readonly servers: readonly string[]; readonly timeoutMs: number },
  connect: () => Promise<T>,
): Promise<T> {
  const created = new Map<Socket, number>()
  const note = (message: unknown): void =>
    void created.set((message as { socket: Socket }).socket, runtime.nowMs())
  NEW_SOCKETS.subscribe(note)
  try {
    return await connect()
  } catch (error) {
    const ports = new Set(servers.map((one) => Number(/:(\d+)$/.exec(one)?.[1] ?? DEFAULT_PORT)))
    for (const [socket, atMs] of created) {
      const isSilent =
        socket.bytesRead + socket.bytesWritten === 0 && runtime.nowMs() - atMs > timeoutMs / 2
      if (isSilent && ports.has(socket.remotePort ?? 0)) socket.destroy()
    }
    throw error
  } finally {
    NEW_SOCKETS.unsubscribe(note)
  }
}

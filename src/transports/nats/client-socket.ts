/** What the NATS client knows of its socket, but has no public interface for. */
import type { Socket } from 'node:net'
import type { NatsConnection } from '@nats-io/transport-node'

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

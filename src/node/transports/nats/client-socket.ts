/** Access to the NATS client's socket and server list, for which it has no public API. */
import type { Socket } from 'node:net'
import type { NatsConnection } from '@nats-io/transport-node'

interface Server {
  readonly listen: string
}

/**
 * The client's internal `ProtocolHandler`. Every member is optional, because a later version may
 * drop it.
 */
export interface Protocol {
  readonly options?: { readonly servers?: string | readonly string[] }
  readonly transport?: {
    readonly socket?: Partial<Socket>
    readonly version?: string
    /** The received bytes that are not parsed yet. */
    readonly yields?: readonly Uint8Array[]
    isEncrypted?(): boolean
    closed?(): Promise<Error | undefined>
  }
  readonly servers?: {
    getServers?(): Server[]
    getCurrentServer?(): Server
    addServer?(url: string): void
  }
  /** Fails the current connection attempt. Undefined once that attempt has succeeded. */
  readonly connectError?: (error: Error) => void
  /** The latest error that a server has sent. */
  readonly lastError?: Error
  dialLoop?(): Promise<void>
  dial?(server: unknown): Promise<void>
}

/** Returns the internals of a connection. */
export function protocolOf(connection: NatsConnection): Protocol {
  return (connection as { readonly protocol?: Protocol }).protocol ?? {}
}

/** Returns whether the connection uses TLS. */
export function isEncrypted(connection: NatsConnection): boolean {
  return protocolOf(connection).transport?.isEncrypted?.() ?? connection.info?.tls_required === true
}

/**
 * Destroys the socket without waiting for pending writes, which never finish if the server hangs.
 */
export function destroySocket(connection: NatsConnection): void {
  protocolOf(connection).transport?.socket?.destroy?.()
}

/**
 * Restores the server pool, because the NATS client forgets servers that failed before its first
 * connection. The current server is moved to the end, because a client before 3.5 would retry it
 * first.
 */
export function restoreServers(connection: NatsConnection): void {
  const { options, servers } = protocolOf(connection)
  for (const url of [options?.servers ?? []].flat()) servers?.addServer?.(url)
  const [pool, current] = [servers?.getServers?.(), servers?.getCurrentServer?.()]
  if (pool === undefined || current === undefined) return
  const others = pool.filter(
    ({ listen }, index) =>
      listen !== current.listen && pool.findIndex((one) => one.listen === listen) === index,
  )
  pool.splice(0, pool.length, ...others, current)
}

/** Wraps each reconnection attempt of the client in `around`. */
export function wrapDial(
  connection: NatsConnection,
  around: (dial: () => Promise<void>, server: string) => Promise<void>,
): void {
  const protocol = protocolOf(connection)
  const dial = protocol.dial?.bind(protocol)
  if (dial !== undefined) protocol.dial = (server) => around(() => dial(server), String(server))
}

/** What the NATS client knows of its socket and its servers, but has no public interface for. */
import type { Socket } from 'node:net'
import type { NatsConnection } from '@nats-io/transport-node'

interface Server {
  readonly listen: string
}

/** The client's `ProtocolHandler`. A later version may lack any of it. */
export interface Protocol {
  readonly options?: { readonly servers?: string | readonly string[] }
  readonly transport?: {
    readonly socket?: Partial<Socket>
    readonly version?: string
    /** What has arrived and is not parsed yet. */
    readonly yields?: readonly Uint8Array[]
    isEncrypted?(): boolean
    closed?(): Promise<Error | undefined>
  }
  readonly servers?: {
    getServers?(): Server[]
    getCurrentServer?(): Server
    addServer?(url: string): void
  }
  /** Fails the present attempt; undefined once that has succeeded. */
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

/** Ends the connection without waiting for its writes, which is for ever if the server hangs. */
export function destroySocket(connection: NatsConnection): void {
  protocolOf(connection).transport?.socket?.destroy?.()
}

/**
 * Every client forgets the servers that fail before its first connection. This adds them again, and
 * puts the present server last, where a client before 3.5 would try it first.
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

/** Runs `around` in place of each attempt to reconnect. */
export function wrapDial(
  connection: NatsConnection,
  around: (dial: () => Promise<void>, server: string) => Promise<void>,
): void {
  const protocol = protocolOf(connection)
  const dial = protocol.dial?.bind(protocol)
  if (dial !== undefined) protocol.dial = (server) => around(() => dial(server), String(server))
}

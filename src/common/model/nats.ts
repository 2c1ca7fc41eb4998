/** The setting `nats`: how nodes with `nats://` endpoints reach their servers. */
import { ClusterError } from './cluster-error.ts'
import { PORT_MAX, isLoopback } from './endpoint.ts'

/**
 * A node's NATS servers and credentials. In `user` and in paths, `{pid}` stands for the node's pid
 * and `{ordinal}` for the pid minus 1.
 *
 *     { servers: ['tls://nats-1:4222'], user: 'node-{pid}', passwordFile: 'node-{pid}.password' }
 */
export interface NatsConfig {
  /** All servers that the node may use: `nats://host:port`, or `tls://host:port` to require TLS. */
  readonly servers?: readonly string[] | undefined
  readonly user?: string | undefined
  /** The file that contains the user's password. It must not be readable by other users. */
  readonly passwordFile?: string | undefined
  /**
   * A `.creds` file or an NKey seed file, used instead of `user`. It must not be readable by other
   * users.
   */
  readonly credsFile?: string | undefined
  /**
   * The file that contains a token, used instead of `user`. A token does not authenticate the
   * node's pid. The file must not be readable by other users.
   */
  readonly tokenFile?: string | undefined
  /**
   * The file with the CAs that signed the servers' certificates. Requires TLS. Default: the
   * system's CAs.
   */
  readonly caFile?: string | undefined
  /** The client certificate file. Setting it requires TLS and `keyFile`. */
  readonly certFile?: string | undefined
  readonly keyFile?: string | undefined
}

/** The setting of one node, with the environment applied. */
export interface NatsAccess extends NatsConfig {
  readonly servers: readonly string[]
  readonly password?: string | undefined
  readonly token?: string | undefined
  /** The `{pid}` or `{ordinal}` in `RX_CLUSTER_NATS_USER`, for the error of a refused login. */
  readonly userPlaceholder?: string | undefined
}

/** The fields that name files. */
export const NATS_FILES = [
  'passwordFile',
  'credsFile',
  'tokenFile',
  'caFile',
  'certFile',
  'keyFile',
] as const

/** Returns undefined for text that is no server's address, such as a URL with a password. */
export function hostOfServer(server: string): string | undefined {
  const [, host, port = 1] =
    /^(?:(?:nats|tls):\/\/)?(\[[\da-fA-F:.]+\]|[\w.-]+)(?::(\d+))?$/.exec(server) ?? []
  return Number(port) >= 1 && Number(port) <= PORT_MAX ? host : undefined
}

/** Returns what to do about the address of a WebSocket, and undefined for any other value. */
export function webSocketAdvice(server: unknown): string | undefined {
  if (typeof server !== 'string' || !/^wss?:\/\//i.test(server)) return undefined
  return 'for ws:// or wss://, pass the option transport: natsTransport(await wsconnect(…))'
}

/** Returns whether a server is on loopback. */
export function isLocalServer(server: string): boolean {
  return isLoopback(`tcp://${hostOfServer(server) ?? ''}:1`)
}

/** Returns whether the setting requires TLS, which it then does of every server. */
export function usesTls({ servers = [], caFile, certFile }: NatsConfig): boolean {
  return (caFile ?? certFile) !== undefined || servers.some((one) => one.startsWith('tls://'))
}

/** Returns the error for a remote server without TLS. */
export function plainServerError(server: string): ClusterError {
  const message =
    `the NATS server ${server} would be used without TLS, so anyone on the network could ` +
    'read and forge messages: enable TLS and write tls:// in nats.servers, or set ' +
    '"insecure": true on a trusted network'
  return new ClusterError('INSECURE_CONNECT', message)
}

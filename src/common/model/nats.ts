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

/** The NATS settings of one node, after environment variables have been applied. */
export interface NatsAccess extends NatsConfig {
  readonly servers: readonly string[]
  readonly password?: string | undefined
  readonly token?: string | undefined
  /**
   * The placeholder (`{pid}` or `{ordinal}`) in `RX_CLUSTER_NATS_USER`, for the error of a refused
   * login. Set only for pid 0, which `joinCluster` uses before it has chosen a pid.
   */
  readonly userPlaceholder?: string | undefined
}

/** The fields of `NatsConfig` that are file paths. */
export const NATS_FILES = [
  'passwordFile',
  'credsFile',
  'tokenFile',
  'caFile',
  'certFile',
  'keyFile',
] as const

/**
 * Returns the host of a NATS server address, or undefined if the address is invalid, such as a URL
 * with a password.
 */
export function hostOfServer(server: string): string | undefined {
  const [, host, port = 1] =
    /^(?:(?:nats|tls):\/\/)?(\[[\da-fA-F:.]+\]|[\w.-]+)(?::(\d+))?$/.exec(server) ?? []
  return Number(port) >= 1 && Number(port) <= PORT_MAX ? host : undefined
}

/** Returns advice for the user if `server` is a WebSocket URL, and undefined otherwise. */
export function webSocketAdvice(server: unknown): string | undefined {
  if (typeof server !== 'string' || !/^wss?:\/\//i.test(server)) return undefined
  return 'for ws:// or wss://, pass the option transport: natsTransport(await wsconnect(…))'
}

/** Returns whether a server is on loopback. */
export function isLocalServer(server: string): boolean {
  return isLoopback(`tcp://${hostOfServer(server) ?? ''}:1`)
}

/** Returns whether any setting requires TLS. If so, TLS is required for all servers. */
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

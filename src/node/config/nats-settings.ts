/** Resolves a node's NATS servers and credentials from the environment and the config. */
import { withPid } from '../../common/keys/certificate-names.ts'
import { ClusterError } from '../../common/model/cluster-error.ts'
import {
  NATS_FILES,
  type NatsAccess,
  hostOfServer,
  webSocketAdvice,
  isLocalServer,
  plainServerError,
  usesTls,
} from '../../common/model/nats.ts'
import type { NodeConfig } from './config.ts'
import { invalidConfig } from './decode-config.ts'

type Variables = Readonly<Record<string, string | undefined>>

/**
 * Returns a node's NATS settings. Environment variables override the config. The server list may be
 * empty.
 *
 * @throws ClusterError `INSECURE_CONNECT`, `CONFIG_INVALID`, or `INVALID_ARGUMENT` for an invalid
 *   variable
 */
export function natsAccessOf(
  { pid, nats = {}, insecure }: Pick<NodeConfig, 'pid' | 'nats' | 'insecure'>,
  variables: Variables,
): NatsAccess {
  const variable = (field: string): string | undefined =>
    variables[`RX_CLUSTER_NATS_${field.replace('File', '_FILE').toUpperCase()}`] || undefined
  const listed = variable('servers')
  const fields = ['user' as const, ...NATS_FILES].map((field): [string, string | undefined] => {
    const text = variable(field) ?? nats[field]
    return [field, text && withPid(text, pid)]
  })
  const servers = listed === undefined ? (nats.servers ?? []) : parseServers(listed)
  const access: NatsAccess = {
    ...Object.fromEntries(fields),
    servers,
    password: variable('password'),
    token: variable('token'),
    // Without a fixed pid, `joinCluster` logs in as pid 0 before it picks one. Keep the user name's
    // placeholder, to explain a refused login.
    userPlaceholder: pid === 0 ? variable('user')?.match(/\{(pid|ordinal)\}/)?.[0] : undefined,
  }
  const problem = problemOf(access)
  if (problem !== undefined) throw invalidConfig([problem])
  const remote = servers.find((one) => !isLocalServer(one))
  if (remote !== undefined && !usesTls(access) && !insecure) throw plainServerError(remote)
  return access
}

/**
 * Checks that at least one NATS server is configured.
 *
 * @throws ClusterError `CONFIG_INVALID`
 */
export function requireServers({ servers }: NatsAccess): void {
  if (servers.length > 0) return
  const advice =
    'list them in the config or in RX_CLUSTER_NATS_SERVERS, or pass natsTransport(connection)'
  throw invalidConfig([
    `nats.servers: expected NATS servers for the nats:// endpoints, got nothing: ${advice}`,
  ])
}

/**
 * Parses the value of `RX_CLUSTER_NATS_SERVERS`.
 *
 * @throws ClusterError `INVALID_ARGUMENT`. It does not quote the entry, which may contain a
 *   password
 */
function parseServers(text: string): readonly string[] {
  const entries = text.match(/[^\s,]+/g) ?? ['']
  const servers = entries.map((entry) => entry.replace(/\/$/, ''))
  const wrong = servers.findIndex((server) => hostOfServer(server) === undefined)
  if (wrong === -1) return servers
  const spelling = text.includes('@')
    ? 'put credentials in RX_CLUSTER_NATS_USER and RX_CLUSTER_NATS_PASSWORD, or RX_CLUSTER_NATS_TOKEN'
    : 'write a list such as tls://nats-1:4222,tls://nats-2:4222, without quotes'
  const advice = webSocketAdvice(servers[wrong]) ?? spelling
  const problem = `RX_CLUSTER_NATS_SERVERS: entry ${wrong + 1} is not the address of a server`
  throw new ClusterError('INVALID_ARGUMENT', `${problem}: ${advice}`)
}

function problemOf({
  user,
  password,
  passwordFile,
  credsFile,
  token,
  tokenFile,
  certFile,
  keyFile,
}: NatsAccess): string | undefined {
  if (user && credsFile) return 'nats: expected user or credsFile, got both'
  if ((token ?? tokenFile) && (user ?? credsFile)) {
    return `nats: expected a token or ${user ? 'user' : 'credsFile'}, got both`
  }
  if (!user && (password ?? passwordFile))
    return 'nats.user: expected a user to go with the password, got nothing'
  return !certFile === !keyFile ? undefined : 'nats: expected certFile and keyFile, got only one'
}

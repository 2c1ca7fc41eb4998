/** Finds the NATS servers and the credential of one node. */
import { withPid } from '../../common/keys/certificate-names.ts'
import { ClusterError } from '../../common/model/cluster-error.ts'
import {
  NATS_FILES,
  type NatsAccess,
  isLocalServer,
  plainServerError,
  usesTls,
} from '../../common/model/nats.ts'
import type { NodeConfig } from './config.ts'
import { NATS_SERVERS } from './config-codecs.ts'
import { invalidConfig } from './decode-config.ts'

type Variables = Readonly<Record<string, string | undefined>>

/**
 * Takes each field from the environment, else from the config. There may be no servers.
 *
 * @throws ClusterError `INSECURE_CONNECT`, `CONFIG_INVALID`; `INVALID_ARGUMENT` for a variable
 */
export function natsAccessOf(
  { pid, nats = {}, insecure }: Pick<NodeConfig, 'pid' | 'nats' | 'insecure'>,
  variables: Variables,
): NatsAccess {
  const variable = (field: string): string | undefined =>
    variables[`RX_CLUSTER_NATS_${field.replace('File', '_FILE').toUpperCase()}`] || undefined
  const listed = variable('servers')
    ?.split(',')
    .map((one) => one.trim())
  if (listed !== undefined && !NATS_SERVERS.is(listed)) {
    throw new ClusterError(
      'INVALID_ARGUMENT',
      `RX_CLUSTER_NATS_SERVERS: expected ${NATS_SERVERS.name}`,
    )
  }
  const fields = ['user' as const, ...NATS_FILES].map((field): [string, string | undefined] => {
    const text = variable(field) ?? nats[field]
    return [field, text && withPid(text, pid)]
  })
  const servers = listed ?? nats.servers ?? []
  const access: NatsAccess = {
    ...Object.fromEntries(fields),
    servers,
    password: variable('password'),
    token: variable('token'),
  }
  const problem = problemOf(access)
  if (problem !== undefined) throw invalidConfig([problem])
  const remote = servers.find((one) => !isLocalServer(one))
  if (remote !== undefined && !usesTls(access) && !insecure) throw plainServerError(remote)
  return access
}

/** @throws ClusterError `CONFIG_INVALID` */
export function requireServers({ servers }: NatsAccess): void {
  if (servers.length > 0) return
  const advice =
    'list them in the config or in RX_CLUSTER_NATS_SERVERS, or pass natsTransport(connection)'
  throw invalidConfig([
    `nats.servers: expected NATS servers for the nats:// endpoints, got nothing: ${advice}`,
  ])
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

/**
 * Decides whether a node uses the environment variables for secrets and certificates, and builds
 * the warning if it ignores them.
 */
import { SECRET_VARIABLES } from '../common/keys/read-secrets.ts'
import { isClusterError } from '../common/model/cluster-error.ts'
import { transportOf } from '../common/model/endpoint.ts'
import type { Pid } from '../common/model/pid.ts'
import { checkAdmit } from './check-node-options.ts'
import type { NodeOptions } from './node-options.ts'
import type { Config } from './config/config.ts'
import { nodeConfig } from './config/node-config.ts'
import { TLS_VARIABLES, refuseCertificates } from './config/tls-settings.ts'

const { caFile, certFile, keyFile } = TLS_VARIABLES
/** The environment variables that supply a secret or certificates. */
export const KEY_VARIABLES = [...Object.values(SECRET_VARIABLES), caFile, certFile, keyFile]

/**
 * Returns whether a node with a config should use `RX_CLUSTER_SECRET`, which it does only if it
 * cannot start without a secret. A node that can start without one may have running peers without
 * keys, and must still reach them.
 */
export function needsVariable(config: Config, pid: Pid, options: NodeOptions): boolean {
  const { clusterSecret, secretKeyFile, clusterSecretFile } = SECRET_VARIABLES
  const { env } = process
  if (!env[clusterSecret] || env[secretKeyFile] || env[clusterSecretFile]) return false
  const { insecure, admit, tls, transport } = options
  try {
    const own = nodeConfig(config, pid, { insecure })
    checkAdmit(own, admit)
    refuseCertificates(own, tls, env)
    return transport === undefined && transportOf(own.bind) === 'tls'
  } catch (error) {
    // Only an `INSECURE_` error calls for the secret. Startup reports any other error later.
    return isClusterError(error) && error.code.startsWith('INSECURE_')
  }
}

/**
 * Returns a warning if variables for secrets or certificates are set but the node ignores them.
 * Call it only for a node without ZeroMQ keys.
 */
export function ignoredVariables(pid: Pid | 'any', bind: string): string | undefined {
  const names = KEY_VARIABLES.filter((name) => process.env[name])
  if (names.length === 0 || bind.startsWith('inproc://') || transportOf(bind) === 'tls') return
  const remedy =
    transportOf(bind) === 'nats'
      ? 'nats:// takes no keys, so use the credentials of the setting "nats"'
      : names.includes(SECRET_VARIABLES.clusterSecret)
        ? 'to turn keys on, pass the secret as clusterSecret, or its file with --secret or ' +
          'RX_CLUSTER_SECRET_FILE, and restart all nodes together'
        : 'certificates need a config with tls:// endpoints, and joinCluster needs RX_CLUSTER_SECRET'
  const node = pid === 'any' ? 'the node' : `node ${pid}`
  return `${node} runs without keys, and ignores ${names.join(' and ')}: ${remedy}`
}

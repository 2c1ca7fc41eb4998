/** Finds the certificate files of one node. */
import { resolve } from 'node:path'
import { defined } from '../base/defined.ts'
import { identifier, isIdentityPattern, nameOfNode, withPid } from '../keys/certificate-names.ts'
import type { CredentialSource } from '../keys/read-credentials.ts'
import { ClusterError } from '../model/cluster-error.ts'
import type { TLS_FILES, TlsOptions } from '../model/tls.ts'
import type { NodeConfig } from './config.ts'
import { TLS_FIELDS } from './config-codecs.ts'

const VARIABLES = {
  caFile: 'RX_CLUSTER_TLS_CA_FILE',
  certFile: 'RX_CLUSTER_TLS_CERT_FILE',
  keyFile: 'RX_CLUSTER_TLS_KEY_FILE',
  identity: 'RX_CLUSTER_TLS_IDENTITY',
} as const

/**
 * Takes each field from the options, else from the environment, else from the config.
 *
 * @throws ClusterError `KEYS_MISSING`; `INVALID_ARGUMENT` for a variable
 */
export function credentialSourceOf(
  { pid, cluster, tls }: Pick<NodeConfig, 'pid' | 'cluster' | 'tls'>,
  options: TlsOptions | undefined,
  variables: Readonly<Record<string, string | undefined>>,
): CredentialSource {
  const settings: TlsOptions = { ...tls, ...fromVariables(variables), ...defined(options ?? {}) }
  const pathOf = (field: (typeof TLS_FILES)[number]): string => {
    const path = settings[field]
    if (path !== undefined) return resolve(withPid(path, pid))
    const message =
      `node ${pid} has a tls:// endpoint, but no tls.${field}: set it in the config, the options ` +
      `or ${VARIABLES[field]}; rx-cluster init --tls creates certificates`
    throw new ClusterError('KEYS_MISSING', message)
  }
  const { identity } = settings
  const isPattern = identity === undefined || typeof identity === 'string'
  return {
    pid,
    certFile: pathOf('certFile'),
    keyFile: pathOf('keyFile'),
    caFile: pathOf('caFile'),
    identify: identifier(cluster, identity),
    expectedName: isPattern ? nameOfNode(cluster, pid, identity) : undefined,
  }
}

function fromVariables(variables: Readonly<Record<string, string | undefined>>): TlsOptions {
  const settings: Record<string, string> = {}
  for (const [field, name] of Object.entries(VARIABLES)) {
    const value = variables[name] ?? ''
    if (value === '') continue
    const isIdentity = field === 'identity'
    if (!(isIdentity ? isIdentityPattern(value) : TLS_FIELDS.keyFile.is(value))) {
      const expected = isIdentity ? 'a name with one {pid} or {ordinal}' : TLS_FIELDS.keyFile.name
      throw new ClusterError('INVALID_ARGUMENT', `${name}: expected ${expected}`)
    }
    settings[field] = value
  }
  return settings
}

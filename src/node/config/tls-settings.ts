/** Resolves a node's TLS certificate files from its options, the environment and the config. */
import { resolve } from 'node:path'
import { defined } from '../../common/base/defined.ts'
import {
  identifier,
  isIdentityPattern,
  nameOfNode,
  withPid,
} from '../../common/keys/certificate-names.ts'
import type { CredentialSource } from '../../common/keys/read-credentials.ts'
import { ClusterError } from '../../common/model/cluster-error.ts'
import type { TLS_FILES, TlsOptions } from '../../common/model/tls.ts'
import type { NodeConfig } from './config.ts'
import { TLS_FIELDS } from './config-codecs.ts'

/** The environment variables that override the fields of the config's `tls` setting. */
export const TLS_VARIABLES = {
  caFile: 'RX_CLUSTER_TLS_CA_FILE',
  certFile: 'RX_CLUSTER_TLS_CERT_FILE',
  keyFile: 'RX_CLUSTER_TLS_KEY_FILE',
  identity: 'RX_CLUSTER_TLS_IDENTITY',
} as const

/**
 * Returns a node's certificate paths and identity settings. Options override environment variables,
 * which override the config.
 *
 * @throws ClusterError `KEYS_MISSING`, or `INVALID_ARGUMENT` for an invalid variable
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
    const secret = 'pass the cluster secret (clusterSecretFile, --secret or RX_CLUSTER_SECRET_FILE)'
    const files = `set tls.${field} in the config or the options, or set ${TLS_VARIABLES[field]}`
    const message =
      Object.keys(settings).length === 0
        ? `node ${pid} has a tls:// endpoint, but no secret or certificate: ${secret}, or set tls.certFile, tls.keyFile and tls.caFile`
        : `node ${pid} has a tls:// endpoint, but one of its certificate files is not set: ${files}`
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

/**
 * Rejects certificate settings on a node that has a cluster secret, which would ignore them.
 *
 * @throws ClusterError `KEYS_CONFLICT`
 */
export function refuseCertificates(
  { pid, tls }: Pick<NodeConfig, 'pid' | 'tls'>,
  options: TlsOptions | undefined,
  variables: Readonly<Record<string, string | undefined>>,
): void {
  const [source] = [
    ...(Object.keys(defined(tls ?? {})).length > 0 ? ['"tls" from the config'] : []),
    ...(Object.keys(defined(options ?? {})).length > 0 ? ['the tls option'] : []),
    ...Object.values(TLS_VARIABLES).filter((name) => variables[name]),
  ]
  if (source === undefined) return
  const advice = `remove ${source}, or stop passing the secret and unset RX_CLUSTER_SECRET_FILE`
  const message = `node ${pid} has both a cluster secret and certificates: ${advice}`
  throw new ClusterError('KEYS_CONFLICT', message)
}

function fromVariables(variables: Readonly<Record<string, string | undefined>>): TlsOptions {
  const settings: Record<string, string> = {}
  for (const [field, name] of Object.entries(TLS_VARIABLES)) {
    const value = variables[name] ?? ''
    if (value === '') continue
    const isIdentity = field === 'identity'
    if (!(isIdentity ? isIdentityPattern(value) : TLS_FIELDS.keyFile.is(value))) {
      const expected = isIdentity
        ? 'a name with one {pid} or {ordinal} placeholder'
        : TLS_FIELDS.keyFile.name
      throw new ClusterError('INVALID_ARGUMENT', `${name}: expected ${expected}`)
    }
    settings[field] = value
  }
  return settings
}

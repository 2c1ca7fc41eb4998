/** Checks the certificates of a config that are on this machine. */
import { existsSync } from 'node:fs'
import type { Config } from '../../node/config/config.ts'
import { credentialSourceOf } from '../../node/config/tls-settings.ts'
import { readCredentials } from '../../common/keys/read-credentials.ts'
import { isClusterError } from '../../common/model/cluster-error.ts'
import { transportOf } from '../../common/model/endpoint.ts'
import type { Pid } from '../../common/model/pid.ts'

/** A valid certificate. */
export interface MemberCertificate {
  readonly pid: Pid
  readonly certFile: string
  readonly expiresAt: string
}

/** Returns undefined for a config without TLS. Rejects as the start of a node would. */
export async function memberCertificates(config: Config): Promise<MemberCertificate[] | undefined> {
  const [first = config.self] = config.members.values()
  if (transportOf(first?.endpoint ?? '') !== 'tls') return undefined
  const valid: MemberCertificate[] = []
  const failures = new Map<string, unknown>()
  for (const pid of config.members.keys()) {
    let certFile = ''
    try {
      const source = credentialSourceOf({ ...config, pid }, undefined, process.env)
      certFile = source.certFile
      if (!existsSync(certFile) || !existsSync(source.keyFile)) continue
      const { expiresAtMs } = await readCredentials(source, Date.now())
      valid.push({ pid, certFile, expiresAt: new Date(expiresAtMs).toISOString() })
    } catch (error) {
      // The application may name the files in its options.
      if (!isClusterError(error, 'KEYS_MISSING')) failures.set(certFile, error)
    }
  }
  // A path without `{pid}` holds the certificate of one member only.
  for (const { certFile } of valid) failures.delete(certFile)
  if (failures.size > 0) throw [...failures.values()][0]
  return valid
}

/** Describes them in lines of text. */
export function certificateLines(certificates: readonly MemberCertificate[]): readonly string[] {
  if (certificates.length === 0)
    return ['', 'Nodes use TLS, with certificates or a cluster secret. No certificate was checked.']
  return [
    '',
    'Nodes use mutual TLS. Certificates on this machine:',
    ...certificates.map(({ pid, expiresAt }) => `  node ${pid}: valid until ${expiresAt}`),
  ]
}

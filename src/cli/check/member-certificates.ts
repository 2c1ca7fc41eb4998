/** Checks those certificates of a config that are present on this machine. */
import { existsSync } from 'node:fs'
import type { Config } from '../../node/config/config.ts'
import { credentialSourceOf, refuseCertificates } from '../../node/config/tls-settings.ts'
import { readCredentials } from '../../common/keys/read-credentials.ts'
import { expiryWarning } from '../../common/model/certificate-expiry.ts'
import { isClusterError } from '../../common/model/cluster-error.ts'
import { transportOf } from '../../common/model/endpoint.ts'
import type { Pid } from '../../common/model/pid.ts'

/** A valid certificate. */
export interface MemberCertificate {
  readonly pid: Pid
  readonly certFile: string
  /** When the certificate or its CA expires, whichever is earlier. */
  readonly expiresAt: string
}

/**
 * Validates the certificates as a starting node would. A node's missing certificate or key is at
 * most a warning, since the application or another machine may supply it. Returns undefined without
 * TLS.
 */
export async function memberCertificates(
  config: Config,
  hasSecret: boolean,
  warn: (message: string) => void,
): Promise<MemberCertificate[] | undefined> {
  const [first = config.self] = config.members.values()
  if (transportOf(first?.endpoint ?? '') !== 'tls') return undefined
  const pids = config.self === undefined ? [...config.members.keys()] : [1]
  if (hasSecret) {
    refuseCertificates({ ...config, pid: pids[0] ?? 1 }, undefined, process.env)
    return []
  }
  const valid: MemberCertificate[] = []
  const failures = new Map<string, unknown>()
  let absence: string | undefined
  for (const pid of pids) {
    let certFile = ''
    try {
      const source = credentialSourceOf({ ...config, pid }, undefined, process.env)
      certFile = source.certFile
      const missing = [certFile, source.keyFile].filter((file) => !existsSync(file))
      if (config.self !== undefined) absence = 'the config has no pid to check it against'
      else if (missing.length === 1) warn(`node ${pid} cannot start here: ${missing} is missing`)
      else if (missing.length === 2) absence ??= `this machine has none, such as ${certFile}`
      else {
        const times = await readCredentials(source, Date.now())
        const endMs = Math.min(times.expiresAtMs, times.caExpiresAtMs)
        valid.push({ pid, certFile, expiresAt: new Date(endMs).toISOString() })
        const warning = expiryWarning(times, Date.now())
        if (warning !== undefined) warn(`node ${pid}: ${warning}`)
      }
    } catch (error) {
      if (isClusterError(error, 'KEYS_MISSING')) absence ??= error.message
      else failures.set(certFile, error)
    }
  }
  // Ignore failures for a file that is valid for another member: a path without `{pid}` holds only
  // one member's certificate.
  for (const { certFile } of valid) failures.delete(certFile)
  if (failures.size > 0) throw [...failures.values()][0]
  if (valid.length === 0 && absence !== undefined) warn(`no certificate was checked: ${absence}`)
  return valid
}

/** Describes the certificates as lines of text. */
export function certificateLines(
  { members }: Config,
  certificates: readonly MemberCertificate[],
): readonly string[] {
  if (certificates.length === 0) return ['', 'Nodes use TLS.']
  const others = [...members.keys()].filter((pid) => !certificates.some((one) => one.pid === pid))
  return [
    '',
    'Nodes use mutual TLS. Certificates on this machine:',
    ...certificates.map(({ pid, expiresAt }) => `  node ${pid}: valid until ${expiresAt}`),
    ...(others.length === 0 ? [] : [`Not checked, for lack of their files: ${others.join(', ')}`]),
  ]
}

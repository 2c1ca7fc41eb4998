/** Reads the certificate files of a node, and finds the mistakes for which peers would refuse it. */
import { type KeyObject, X509Certificate, createPrivateKey } from 'node:crypto'
import { warningTimeOf } from '../model/certificate-expiry.ts'
import { ClusterError } from '../model/cluster-error.ts'
import type { Pid } from '../model/pid.ts'
import type { CertificateStats } from '../model/stats.ts'
import { type Identify, describeNames, namesOf } from './certificate-names.ts'
import { type Chain, bestChain, caExpiryOf, caProblem, isRoot } from './chain-problems.ts'
import { quoteName, timeProblem, topOf, usageProblem } from './chain-problems.ts'
import { readKeyFile } from './read-secrets.ts'
import { type Pems, trialHandshake } from './trial-handshake.ts'

const FILE_BYTES_MAX = 2 ** 20
const PEM_BLOCK = /-{5}BEGIN ((?:TRUSTED |X509 )?CERTIFICATE)-{5}[^-]+-{5}END \1-{5}/g

/** The TLS files of one node, and the mapping from certificate names to pids. */
export interface CredentialSource {
  readonly pid: Pid
  readonly caFile: string
  readonly certFile: string
  readonly keyFile: string
  readonly identify: Identify
  /** The name that the node's certificate must have, if `tls.identity` is a pattern. */
  readonly expectedName?: string | undefined
}

/** Validated PEM texts, with their expiry times. */
export type Credentials = Pems & Omit<CertificateStats, 'reloadError'>

/**
 * Reads and validates a node's TLS files. OpenSSL decides whether the chain is valid, and the chain
 * checks here only explain a refusal.
 *
 * @param known the credentials in use, which are returned if the files are unchanged and nothing
 *   has expired
 * @returns rejects with `KEY_FILE_UNREADABLE`, `KEY_FILE_EXPOSED`, `KEY_INVALID`, `KEY_MISMATCH` or
 *   `CERTIFICATE_INVALID`
 */
export async function readCredentials(
  source: CredentialSource,
  nowMs: number,
  known?: Credentials,
): Promise<Credentials> {
  const { caFile, certFile, keyFile } = source
  // At startup, skip damaged CA certificates, as `node:tls` does. On a reload, do not: the file may
  // be half-written, and the missing CAs would lose their trust.
  const ca = await readCertificates(caFile, known === undefined)
  const own = await readCertificates(certFile)
  const key = await readKeyFile(keyFile, 'KEY_INVALID', { bytesMax: FILE_BYTES_MAX })
  const cert = own.join('\n')
  const isKnown = known?.cert === cert && known.key === key && known.ca.join() === ca.join()
  if (isKnown && nowMs < Math.min(known.expiresAtMs, known.caExpiresAtMs)) return known

  const [leaf, ...intermediates] = parse(certFile, own) as [X509Certificate, ...X509Certificate[]]
  if (!leaf.checkPrivateKey(parseKey(keyFile, key))) {
    const message = `the key in ${keyFile} does not match the first certificate in ${certFile}`
    throw new ClusterError(
      'KEY_MISMATCH',
      `${message}: use the key that belongs to that certificate`,
    )
  }
  const trusted = parse(caFile, ca)
  const chain = bestChain(leaf, intermediates, trusted, nowMs)
  const refusal = await trialHandshake({ ca, cert, key })
  if (refusal !== undefined) throw invalid(explain(refusal, chain, trusted, source, nowMs), refusal)
  const problem = nameProblem(leaf, source)
  if (problem !== undefined) throw invalid(`the certificate in ${certFile} ${problem}`)
  const ends = { expiresAtMs: Date.parse(leaf.validTo), caExpiresAtMs: caExpiryOf(chain) }
  const [warnsAtMs = 0, ...ofCas] = chain.map(({ validFrom, validTo }) =>
    warningTimeOf(Date.parse(validFrom), Date.parse(validTo)),
  )
  const caWarnsAtMs = ofCas.length > 0 ? Math.min(...ofCas) : warnsAtMs
  return { ca, cert, key, ...ends, warnsAtMs, caWarnsAtMs }
}

function explain(
  { code, message }: Error & { readonly code?: string },
  chain: Chain,
  trusted: readonly X509Certificate[],
  { caFile, certFile }: CredentialSource,
  nowMs: number,
): string {
  const own = `the certificate in ${certFile}`
  const problem = timeProblem(chain[0], nowMs) ?? usageProblem(chain[0])
  if (problem !== undefined) return `${own} ${problem}`
  const top = topOf(chain)
  const root = quoteName(top.issuer)
  const issuer = chain.slice(1).find((ca) => trusted.some(({ raw }) => raw.equals(ca.raw)))
  if (issuer === undefined && !trusted.some(({ raw }) => raw.equals(top.raw))) {
    const advice = `add the root CA to that file, and append any intermediate CAs to ${certFile}`
    return `${own} was issued under the CA ${root}, which is not in ${caFile}: ${advice}`
  }
  if (!isRoot(top)) {
    const found = `${caFile} has the intermediate CA ${quoteName((issuer ?? top).subject)}`
    return `${found} for ${own}, but not the root CA: add ${root} to ${caFile}`
  }
  const cross = trusted.find((ca) => ca.subject === top.subject && !isRoot(ca))
  if (cross !== undefined && code === 'UNABLE_TO_GET_ISSUER_CERT') {
    const found = `OpenSSL uses the cross-certificate of ${root} in ${caFile} instead of the root`
    const advice = 'move the cross-certificate after the root certificate'
    return `${found}: ${advice}, or add ${quoteName(cross.issuer)} to that file`
  }
  const fault = caProblem(chain, code, nowMs)
  if (fault !== undefined) return `${own} depends on the CA ${fault.name}, which ${fault.problem}`
  return `OpenSSL refuses ${own}: ${message.trim()}`
}

/**
 * Returns the PEM blocks of a file.
 *
 * @param skipsDamaged whether to skip incomplete and damaged blocks, provided that some are intact
 */
export async function readCertificates(
  path: string,
  skipsDamaged = false,
): Promise<readonly string[]> {
  const options = { bytesMax: FILE_BYTES_MAX, isPublic: true }
  const text = await readKeyFile(path, 'CERTIFICATE_INVALID', options)
  const blocks = text.replaceAll('\r', '').match(PEM_BLOCK)
  if (blocks === null) throw invalid(`${path} has no certificate in PEM format`)
  const intact = skipsDamaged ? blocks.filter(isIntact) : []
  if (intact.length > 0) return intact
  if (blocks.length === text.match(/BEGIN (\w+ )?CERTIFICATE-/g)?.length) return blocks
  throw invalid(`${path} has an incomplete certificate`)
}

function isIntact(block: string): boolean {
  try {
    return new X509Certificate(block).raw.length > 0
  } catch {
    return false
  }
}

function parse(path: string, blocks: readonly string[]): readonly X509Certificate[] {
  try {
    return blocks.map((block) => new X509Certificate(block))
  } catch (cause) {
    throw invalid(`${path} has a damaged certificate`, cause)
  }
}

function parseKey(path: string, key: string): KeyObject {
  try {
    return createPrivateKey(key)
  } catch (cause) {
    const message = `${path} has no unencrypted private key in PEM format`
    throw new ClusterError('KEY_INVALID', message, { cause })
  }
}

function nameProblem(
  { subjectAltName }: X509Certificate,
  { pid, identify, expectedName }: CredentialSource,
): string | undefined {
  const names = namesOf(subjectAltName)
  const pids = identify(names)
  if (typeof pids === 'string') return `is for ${describeNames(names)}, ${pids}`
  if (pids.includes(pid)) return undefined
  if (pids.length > 0) return `is the certificate of node ${pids.join(', ')}, not of node ${pid}`
  if (names.length === 0 && subjectAltName?.includes('IP Address:')) {
    return 'has only IP addresses, which are not read: issue one with a URI or DNS name for its pid'
  }
  const issue = expectedName === undefined ? '' : `issue one for ${expectedName}, or `
  const advice = `${issue}map the certificate's name to this pid with tls.identity`
  return `is for ${describeNames(names)}, not for node ${pid}: ${advice}`
}

function invalid(message: string, cause?: unknown): ClusterError {
  return new ClusterError('CERTIFICATE_INVALID', message, { cause })
}

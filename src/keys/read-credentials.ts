/** Reads the certificate files of a node, and finds the mistakes for which peers would refuse it. */
import { type KeyObject, X509Certificate, createPrivateKey } from 'node:crypto'
import { ClusterError } from '../model/cluster-error.ts'
import type { Pid } from '../model/pid.ts'
import { type Identify, describeNames, namesOf } from './certificate-names.ts'
import { readKeyFile } from './read-secrets.ts'

const FILE_BYTES_MAX = 2 ** 20
const SERVER_AND_CLIENT_AUTH = ['1.3.6.1.5.5.7.3.1', '1.3.6.1.5.5.7.3.2']

/** The files of one node, and how certificates name pids. */
export interface CredentialSource {
  readonly pid: Pid
  readonly caFile: string
  readonly certFile: string
  readonly keyFile: string
  readonly identify: Identify
  /** The name that the node's certificate needs, where a pattern gives one. */
  readonly expectedName?: string | undefined
}

/** Checked PEM texts. Times are in milliseconds since 1970. */
export interface Credentials {
  readonly ca: readonly string[]
  readonly cert: string
  readonly key: string
  readonly expiresAtMs: number
  /** The earliest expiry of the CAs above the certificate. */
  readonly caExpiresAtMs: number
}

/**
 * Reads and checks the files. These checks only explain: OpenSSL decides in each handshake.
 *
 * @param known is returned if the files still hold it, and it has not expired
 * @returns rejects with `KEY_FILE_UNREADABLE`, `KEY_FILE_EXPOSED`, `KEY_INVALID`, `KEY_MISMATCH` or
 *   `CERTIFICATE_INVALID`
 */
export async function readCredentials(
  source: CredentialSource,
  nowMs: number,
  known?: Credentials,
): Promise<Credentials> {
  const { caFile, certFile, keyFile } = source
  const ca = await readCertificates(caFile)
  const own = await readCertificates(certFile)
  const key = await readKeyFile(keyFile, 'KEY_INVALID', { bytesMax: FILE_BYTES_MAX })
  const cert = own.join('\n')
  const isKnown = known?.cert === cert && known.key === key && known.ca.join() === ca.join()
  if (isKnown && nowMs < Math.min(known.expiresAtMs, known.caExpiresAtMs)) return known

  const [leaf, ...intermediates] = parse(certFile, own) as [X509Certificate, ...X509Certificate[]]
  if (!leaf.checkPrivateKey(parseKey(keyFile, key))) {
    const message = `the key in ${keyFile} does not match the first certificate in ${certFile}`
    throw new ClusterError('KEY_MISMATCH', `${message}: use the key that it was issued for`)
  }
  const problem = timeProblem(leaf, nowMs) ?? usageProblem(leaf) ?? nameProblem(leaf, source)
  if (problem !== undefined) throw invalid(`the certificate in ${certFile} ${problem}`)
  const issuers = issuersOf(leaf, intermediates, parse(caFile, ca))
  if (issuers === undefined) {
    const found = `the certificate in ${certFile} is from another CA than those in ${caFile}`
    throw invalid(`${found}: add its root CA there, and any intermediate CA after the certificate`)
  }
  for (const issuer of issuers) {
    const lapse = timeProblem(issuer, nowMs)
    if (lapse !== undefined) throw invalid(`a CA of the certificate in ${certFile} ${lapse}`)
  }
  const caExpiresAtMs = Math.min(...issuers.map(expiryOf))
  return { ca, cert, key, expiresAtMs: expiryOf(leaf), caExpiresAtMs }
}

async function readCertificates(path: string): Promise<readonly string[]> {
  const options = { bytesMax: FILE_BYTES_MAX, isPublic: true }
  const text = await readKeyFile(path, 'CERTIFICATE_INVALID', options)
  const blocks = text
    .replaceAll('\r', '')
    .match(/-{5}BEGIN CERTIFICATE-{5}[^-]+-{5}END CERTIFICATE-{5}/g)
  if (blocks === null) throw invalid(`${path} has no certificate in PEM format`)
  if (blocks.length === text.match(/BEGIN CERTIFICATE-/g)?.length) return blocks
  throw invalid(`${path} has an incomplete certificate`)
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

function timeProblem(certificate: X509Certificate, nowMs: number): string | undefined {
  const [from, to] = [new Date(certificate.validFrom), new Date(certificate.validTo)]
  if (nowMs >= to.getTime()) return `expired at ${to.toISOString()}: renew it`
  if (nowMs < from.getTime()) return `is not valid before ${from.toISOString()}: check the clock`
  return undefined
}

function usageProblem({ keyUsage }: X509Certificate): string | undefined {
  if (SERVER_AND_CLIENT_AUTH.every((usage) => keyUsage?.includes(usage) ?? true)) return undefined
  return 'must allow both serverAuth and clientAuth, because a node listens and connects'
}

function nameProblem(
  { subjectAltName }: X509Certificate,
  { pid, identify, expectedName }: CredentialSource,
): string | undefined {
  const names = namesOf(subjectAltName)
  const pids = identify(names)
  if (typeof pids === 'string') return `is for ${describeNames(names)}, ${pids}`
  if (pids.includes(pid)) return undefined
  if (pids.length > 0) return `is that of node ${pids.join(', ')}, not of node ${pid}`
  const issue = expectedName === undefined ? '' : `issue one for ${expectedName}, or `
  return `is for ${describeNames(names)}, not for node ${pid}: ${issue}map it with tls.identity`
}

/** Returns the CAs from a certificate up to a trusted root; undefined if there is no such chain. */
function issuersOf(
  certificate: X509Certificate,
  intermediates: readonly X509Certificate[],
  trusted: readonly X509Certificate[],
): readonly X509Certificate[] | undefined {
  // A renewed CA may stand beside its former certificate.
  const candidates = [...trusted.toSorted((a, b) => expiryOf(b) - expiryOf(a)), ...intermediates]
  const chain: X509Certificate[] = []
  for (;;) {
    const last = chain.at(-1) ?? certificate
    const issuer = candidates.find((ca) => last.issuer === ca.subject && last.verify(ca.publicKey))
    if (issuer === undefined) return undefined
    if (chain.includes(issuer)) return trusted.includes(issuer) ? chain : undefined
    chain.push(issuer)
  }
}

function expiryOf({ validTo }: X509Certificate): number {
  return Date.parse(validTo)
}

function invalid(message: string, cause?: unknown): ClusterError {
  return new ClusterError('CERTIFICATE_INVALID', message, { cause })
}

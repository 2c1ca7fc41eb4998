/** The options of the TLS handshake, the check of its result, and the causes of its failures. */
import { X509Certificate } from 'node:crypto'
import type { DetailedPeerCertificate, TLSSocket } from 'node:tls'
import { type Identify, namesOf, describeNames } from '../../../common/keys/certificate-names.ts'
import { type Chain, caProblem, quoteName, topOf } from '../../../common/keys/chain-problems.ts'
import { timeProblem, usageProblem } from '../../../common/keys/chain-problems.ts'
import type { Pid } from '../../../common/model/pid.ts'
import { ALPN_PROTOCOL } from '../net/framing.ts'
import type { Authenticator } from './authenticator.ts'

/**
 * The real wall clock, captured before fake timers can replace it. It must agree with OpenSSL's
 * clock, which they do not affect.
 */
export const wallMs = Date.now

/** The cause that both ends report when a handshake with a pre-shared key fails. */
export const OTHER_SECRET = 'it has a different cluster secret or cluster name'

const CHAIN_LENGTH_MAX = 10
const UNTRUSTED = 'a certificate from an untrusted CA'
const VERIFY_ERRORS: Readonly<Record<string, string>> = {
  CERT_HAS_EXPIRED: 'an expired certificate',
  CERT_NOT_YET_VALID: 'a certificate that is not valid yet',
  INVALID_PURPOSE: 'a certificate that does not allow both serverAuth and clientAuth',
  CERT_SIGNATURE_FAILURE: UNTRUSTED,
  DEPTH_ZERO_SELF_SIGNED_CERT: UNTRUSTED,
  SELF_SIGNED_CERT_IN_CHAIN: UNTRUSTED,
  UNABLE_TO_GET_ISSUER_CERT: UNTRUSTED,
  UNABLE_TO_GET_ISSUER_CERT_LOCALLY: UNTRUSTED,
  UNABLE_TO_VERIFY_LEAF_SIGNATURE: UNTRUSTED,
}

/**
 * The TLS options of both ends. `rejectUnauthorized` is off, because it would close the socket
 * without telling the caller why. OpenSSL still verifies the chain, and `authenticate` acts on the
 * result.
 */
export const HANDSHAKE_OPTIONS = {
  ALPNProtocols: [ALPN_PROTOCOL],
  requestCert: true,
  rejectUnauthorized: false,
}

/**
 * Returns the pids that the other end has authenticated as, or the reason for refusing it, such as
 * "has no certificate".
 */
export function authenticate(socket: TLSSocket, identify: Identify): readonly Pid[] | string {
  const { raw, subjectaltname } = socket.getPeerCertificate() ?? {}
  if (raw === undefined) return 'has no certificate: it may be using a cluster secret instead'
  if (!socket.authorized) return describeRefusal(chainOf(socket), String(socket.authorizationError))
  const mismatch = alpnProblem(socket)
  if (mismatch !== undefined) return mismatch
  const names = namesOf(subjectaltname)
  const pids = identify(names)
  if (typeof pids !== 'string' && pids.length > 0) return pids
  const problem = typeof pids === 'string' ? pids : 'which does not match any node in this cluster'
  return `has a certificate for ${describeNames(names)}, ${problem}`
}

/** Returns the reason for refusal if the other end has not negotiated this protocol with ALPN. */
export function alpnProblem({ alpnProtocol }: TLSSocket): string | undefined {
  return alpnProtocol === ALPN_PROTOCOL ? undefined : `does not speak ${ALPN_PROTOCOL} (ALPN)`
}

/**
 * Describes the certificate that failed verification. It may be the peer's own, one of its CAs, or
 * a CA in this node's `caFile`.
 */
function describeRefusal(chain: Chain, code: string): string {
  const found = VERIFY_ERRORS[code] ?? 'an invalid certificate'
  if (found === UNTRUSTED) return `has ${found}, ${quoteName(topOf(chain).issuer)} (${code})`
  const [leaf] = chain
  const isOwn = (timeProblem(leaf, wallMs()) ?? usageProblem(leaf)) !== undefined
  const fault = isOwn ? undefined : caProblem(chain, code, wallMs())
  if (fault === undefined)
    return `has ${found}, for ${describeNames(namesOf(leaf.subjectAltName))} (${code})`
  return `has a certificate whose CA ${fault.name} ${fault.problem} (${code})`
}

/** Returns the peer's certificate chain, including the trusted CAs above it. */
function chainOf(socket: TLSSocket): Chain {
  let last = socket.getPeerCertificate(true)
  const chain: [X509Certificate, ...X509Certificate[]] = [new X509Certificate(last.raw)]
  while (chain.length < CHAIN_LENGTH_MAX) {
    const issuer = last.issuerCertificate as DetailedPeerCertificate | undefined
    if (issuer?.raw === undefined || issuer === last) break
    chain.push(new X509Certificate(issuer.raw))
    last = issuer
  }
  return chain
}

/** Describes an error of OpenSSL in a handshake; undefined for any other error. */
export function describeTlsError(error: Error, { causes }: Authenticator): string | undefined {
  const [, reason] = /:SSL routines:[^:]*:([^:]+)/.exec(error.message) ?? []
  if (reason === undefined) return undefined
  const [, cause] = causes.find(([pattern]) => pattern.test(reason)) ?? []
  if (cause !== undefined) return `failed the TLS 1.3 handshake: ${cause} (${reason})`
  return /wrong version number|packet length too long|http request/.test(reason)
    ? 'does not speak TLS: it may be a ZeroMQ node, with tcp:// endpoints'
    : `failed the TLS 1.3 handshake: ${reason}`
}

/** The options of the TLS handshake, the check of its result, and the causes of its failures. */
import { constants } from 'node:crypto'
import type { SecureContextOptions, TLSSocket } from 'node:tls'
import { type Identify, namesOf, describeNames } from '../../keys/certificate-names.ts'
import type { Credentials } from '../../keys/read-credentials.ts'
import type { Pid } from '../../model/pid.ts'
import { ALPN_PROTOCOL } from '../net/framing.ts'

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
 * OpenSSL verifies the chain, and `authenticate` acts on the result. `rejectUnauthorized` would
 * close the socket without telling the caller why.
 */
export const HANDSHAKE_OPTIONS = {
  ALPNProtocols: [ALPN_PROTOCOL],
  requestCert: true,
  rejectUnauthorized: false,
}

/** Sessions are never resumed, so that each connection presents a certificate that is valid now. */
export function contextOptionsOf({ ca, cert, key }: Credentials): SecureContextOptions {
  return {
    ca: [...ca],
    cert,
    key,
    minVersion: 'TLSv1.3',
    ciphers: 'TLS_AES_128_GCM_SHA256:TLS_AES_256_GCM_SHA384:TLS_CHACHA20_POLY1305_SHA256',
    secureOptions: constants.SSL_OP_NO_TICKET,
  }
}

/** Returns the pids that the other end has proven, or why it is refused: "has no certificate". */
export function authenticate(socket: TLSSocket, identify: Identify): readonly Pid[] | string {
  const { raw, subjectaltname } = socket.getPeerCertificate() ?? {}
  if (raw === undefined) return 'has no certificate'
  if (!socket.authorized) {
    const code = String(socket.authorizationError)
    return `has ${VERIFY_ERRORS[code] ?? 'an invalid certificate'} (${code})`
  }
  if (socket.alpnProtocol !== ALPN_PROTOCOL) return `does not speak ${ALPN_PROTOCOL} (ALPN)`
  const names = namesOf(subjectaltname)
  const pids = identify(names)
  if (typeof pids !== 'string' && pids.length > 0) return pids
  const problem = typeof pids === 'string' ? pids : 'which is no node of this cluster'
  return `has a certificate for ${describeNames(names)}, ${problem}`
}

/** Describes an error of OpenSSL in a handshake; undefined for any other error. */
export function describeTlsError(error: Error): string | undefined {
  const [, reason] = /:SSL routines:[^:]*:([^:]+)/.exec(error.message) ?? []
  if (reason === undefined) return undefined
  return /wrong version number|packet length too long|http request/.test(reason)
    ? 'does not speak TLS: it may be a ZeroMQ node, with tcp:// endpoints'
    : `failed the TLS 1.3 handshake: ${reason}`
}

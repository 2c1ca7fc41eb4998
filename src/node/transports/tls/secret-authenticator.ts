/** Authenticates both ends by a TLS 1.3 pre-shared key, derived from the cluster secret. */
import { constants } from 'node:crypto'
import { type SecureContextOptions, type TLSSocket } from 'node:tls'
import { createSecureContext, createServer } from 'node:tls'
import { NEVER } from 'rxjs'
import { type Direction, type PreSharedKeyOf } from '../../../common/keys/pre-shared-keys.ts'
import { directionOf, identityOf } from '../../../common/keys/pre-shared-keys.ts'
import type { Pid } from '../../../common/model/pid.ts'
import { ALPN_PROTOCOL } from '../net/framing.ts'
import type { Authenticator } from './authenticator.ts'
import { OTHER_SECRET, alpnProblem } from './handshake.ts'

/**
 * The TLS options for pre-shared keys. Only SHA-256 suites are listed, because Node.js binds the
 * key to SHA-256, and OpenSSL would ignore it with another suite. OpenSSL adds an ephemeral key
 * exchange unless `SSL_OP_ALLOW_NO_DHE_KEX` is set.
 */
const CONTEXT_OPTIONS: SecureContextOptions = {
  ca: [],
  minVersion: 'TLSv1.3',
  ciphers: 'TLS_AES_128_GCM_SHA256:TLS_CHACHA20_POLY1305_SHA256',
  secureOptions: constants.SSL_OP_NO_TICKET,
}
/**
 * `rejectUnauthorized` is off, so that `checkCaller` and `checkListener` decide, and can give a
 * reason for a refusal.
 */
const SOCKET_OPTIONS = { ALPNProtocols: [ALPN_PROTOCOL], rejectUnauthorized: false }
const CAUSES: Authenticator['causes'] = [
  [/binder does not verify|alert (illegal parameter|decrypt error)/, OTHER_SECRET],
  [
    /no suitable signature algorithm|no shared cipher/,
    'it does not offer a key derived from a cluster secret, and may be using certificates instead',
  ],
]

/**
 * Creates an authenticator that uses keys derived from the cluster secret.
 * @param pid the node's pid, unless the options of a binding or a connection name another
 */
export function secretAuthenticator(keyOf: PreSharedKeyOf, pid: Pid): Authenticator {
  const secureContext = createSecureContext(CONTEXT_OPTIONS)
  const keyring = [keyOf, ...(keyOf.accepted ?? [])]
  const claims = new WeakMap<TLSSocket, Direction | undefined>()
  /**
   * Returns the key for a PSK identity, and records the pids that it claims. OpenSSL stops at the
   * first identity that gets a key, so the last recorded claim is the verified one.
   */
  const pskCallback = (socket: TLSSocket, identity: string): Uint8Array | null => {
    const direction = directionOf(identity)
    claims.set(socket, direction)
    return direction === undefined ? null : keyOf(direction)
  }
  return {
    distrusted: NEVER,
    causes: CAUSES,
    createServer: () => createServer({ ...CONTEXT_OPTIONS, ...SOCKET_OPTIONS, pskCallback }),
    secrets: keyring.length,
    dialOptions({ self, to }, secret = 0) {
      const direction = { from: self?.pid ?? pid, to }
      const offer = { identity: identityOf(direction), psk: (keyring[secret] ?? keyOf)(direction) }
      return { ...SOCKET_OPTIONS, secureContext, pskCallback: () => offer }
    },
    // Check the pids only after the handshake, so that only a holder of the secret learns why it is
    // refused.
    checkCaller(socket, { self, admitsPid = () => true }) {
      const claim = claims.get(socket)
      if (claim === undefined || !hasUsedKey(socket)) return 'did not prove it knows the secret'
      const own = self?.pid ?? pid
      const { from, to = own } = claim
      if (to !== own) return `dialled node ${to}, but node ${own} listens at this address`
      if (!admitsPid(from)) return `is node ${from}, which is not among the peers of node ${own}`
      return alpnProblem(socket) ?? [from]
    },
    // Check that the listener used the key, because the handshake also succeeds if it presents a
    // certificate instead.
    checkListener: (socket) =>
      hasUsedKey(socket)
        ? alpnProblem(socket)
        : 'presented a certificate instead of using the cluster secret: ' +
          'use the same method on all nodes',
  }
}

/**
 * Returns whether the handshake used the pre-shared key. TLS 1.3 reports that as a resumed session,
 * and no other session is ever offered.
 */
function hasUsedKey(socket: TLSSocket): boolean {
  return socket.isSessionReused() && socket.getPeerCertificate()?.raw === undefined
}

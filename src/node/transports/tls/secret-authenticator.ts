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
 * Node.js binds a pre-shared key to SHA-256: with another suite, OpenSSL would ignore the key. It
 * adds an ephemeral key exchange unless `SSL_OP_ALLOW_NO_DHE_KEX` is set.
 */
const CONTEXT_OPTIONS: SecureContextOptions = {
  ca: [],
  minVersion: 'TLSv1.3',
  ciphers: 'TLS_AES_128_GCM_SHA256:TLS_CHACHA20_POLY1305_SHA256',
  secureOptions: constants.SSL_OP_NO_TICKET,
}
/** The checks below decide, so that a refusal can name its cause. */
const SOCKET_OPTIONS = { ALPNProtocols: [ALPN_PROTOCOL], rejectUnauthorized: false }
const CAUSES: Authenticator['causes'] = [
  [/binder does not verify|alert (illegal parameter|decrypt error)/, OTHER_SECRET],
  [
    /no suitable signature algorithm|no shared cipher/,
    'it does not offer a key derived from a cluster secret, and may be using certificates instead',
  ],
]

/** @param pid the node's pid, unless the options of a binding or a connection name another */
export function secretAuthenticator(keyOf: PreSharedKeyOf, pid: Pid): Authenticator {
  const secureContext = createSecureContext(CONTEXT_OPTIONS)
  const keyring = [keyOf, ...(keyOf.accepted ?? [])]
  const claims = new WeakMap<TLSSocket, Direction | undefined>()
  /** OpenSSL stops at the first identity that gets a key, so the last claim is the verified one. */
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
    // Every identity gets its key, so only a holder of the secret learns why it is refused.
    checkCaller(socket, { self, admitsPid = () => true }) {
      const claim = claims.get(socket)
      if (claim === undefined || !hasUsedKey(socket)) return 'did not prove it knows the secret'
      const own = self?.pid ?? pid
      const { from, to = own } = claim
      if (to !== own) return `dialled node ${to}, but node ${own} listens at this address`
      if (!admitsPid(from)) return `is node ${from}, which is not among the peers of node ${own}`
      return alpnProblem(socket) ?? [from]
    },
    // A listener may ignore the key and present a certificate, and the handshake still succeeds.
    checkListener: (socket) =>
      hasUsedKey(socket)
        ? alpnProblem(socket)
        : 'presented a certificate instead of using the cluster secret: ' +
          'use the same method on all nodes',
  }
}

/** TLS 1.3 treats a pre-shared key as a resumed session, and no other session is ever offered. */
function hasUsedKey(socket: TLSSocket): boolean {
  return socket.isSessionReused() && socket.getPeerCertificate()?.raw === undefined
}

/** Lets OpenSSL judge the certificates of a node, in a handshake of the node with itself. */
import { constants } from 'node:crypto'
import { duplexPair } from 'node:stream'
import { type SecureContextOptions, connect, createServer } from 'node:tls'
import { ClusterError } from '../model/cluster-error.ts'

/** PEM texts. */
export interface Pems {
  readonly ca: readonly string[]
  readonly cert: string
  readonly key: string
}

/** Sessions are never resumed, so that each connection presents a certificate that is valid now. */
export function contextOptionsOf({ ca, cert, key }: Pems): SecureContextOptions {
  return {
    ca: [...ca],
    cert,
    key,
    minVersion: 'TLSv1.3',
    ciphers: 'TLS_AES_128_GCM_SHA256:TLS_AES_256_GCM_SHA384:TLS_CHACHA20_POLY1305_SHA256',
    secureOptions: constants.SSL_OP_NO_TICKET,
  }
}

/**
 * Opens no socket.
 *
 * @returns why OpenSSL refuses the certificate as a server's or a client's; undefined if it does not
 * @throws ClusterError `TRANSPORT_UNAVAILABLE` on Bun, which would crash
 */
export async function trialHandshake(pems: Pems): Promise<Error | undefined> {
  if ('bun' in process.versions) {
    const found = 'tls:// does not work on Bun, whose node:tls cannot take over an open socket'
    throw new ClusterError(
      'TRANSPORT_UNAVAILABLE',
      `${found}: use Node.js, or switch to nats:// or inproc://`,
    )
  }
  const [near, far] = duplexPair()
  const options = contextOptionsOf(pems)
  const refusal = await new Promise<Error | undefined>((resolve) => {
    createServer({ ...options, requestCert: true, rejectUnauthorized: false })
      .on('tlsClientError', resolve)
      .on('secureConnection', (socket) => {
        const code = String(socket.on('error', resolve).authorizationError)
        resolve(socket.authorized ? undefined : Object.assign(new Error(code), { code }))
      })
      .emit('connection', far)
    connect({ ...options, socket: near, checkServerIdentity: () => undefined }).on('error', resolve)
  }).catch((error: Error) => error)
  near.destroy()
  far.destroy()
  return refusal
}

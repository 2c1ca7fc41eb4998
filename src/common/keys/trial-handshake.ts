/**
 * Has OpenSSL validate a node's certificates, by running a TLS handshake of the node with itself.
 */
import { constants } from 'node:crypto'
import { duplexPair } from 'node:stream'
import { type SecureContextOptions, connect, createServer } from 'node:tls'
import { ClusterError } from '../model/cluster-error.ts'

/** A node's CA certificates, own certificate and private key, in PEM format. */
export interface Pems {
  readonly ca: readonly string[]
  readonly cert: string
  readonly key: string
}

/**
 * Returns the TLS context options. Session resumption is disabled, so that every connection must
 * present a currently valid certificate.
 */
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
 * Runs a handshake in memory, without opening a socket.
 *
 * @returns the error if OpenSSL refuses the certificate for a server or a client, and otherwise
 *   undefined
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

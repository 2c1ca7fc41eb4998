/** The TLS transport: frames over `tls://`, with certificates or a cluster secret. */
import type { PreSharedKeyOf } from '../../../common/keys/pre-shared-keys.ts'
import { type CredentialSource, readCredentials } from '../../../common/keys/read-credentials.ts'
import { ClusterError } from '../../../common/model/cluster-error.ts'
import type { Pid } from '../../../common/model/pid.ts'
import type { Transport } from '../../../common/ports/transport.ts'
import { descriptorBudget } from '../net/descriptors.ts'
import { certificateAuthenticator } from './certificate-authenticator.ts'
import { wallMs } from './handshake.ts'
import { LiveCredentials } from './live-credentials.ts'
import { secretAuthenticator } from './secret-authenticator.ts'
import { TlsBinding } from './tls-binding.ts'
import { TlsConnection } from './tls-connection.ts'
import type { TlsParts, TlsTuning } from './tls-parts.ts'

const DEFAULT_TUNING: TlsTuning = { handshakeMs: 10_000, silenceMs: 9_000, reloadMs: 1_000 }
/** The file descriptors per peer: one for the outgoing connection, and one for the incoming. */
const DESCRIPTORS_PER_CONNECTION = 2

/**
 * Creates the transport of one node. It holds nothing open beyond its bindings and connections.
 *
 * @param warn is called if the certificate files cannot be reloaded, or a certificate is about to
 *   expire
 * @returns rejects as `readCredentials` does
 */
export async function tlsTransport(
  source: CredentialSource,
  warn: (message: string) => void,
  options: Partial<TlsTuning> = {},
): Promise<Transport> {
  const tuning = { ...DEFAULT_TUNING, ...options }
  const initial = await readCredentials(source, wallMs())
  const credentials = new LiveCredentials(source, initial, tuning.reloadMs, warn)
  const authenticator = certificateAuthenticator(credentials, source.identify)
  return { ...transportOf({ ...tuning, authenticator }), certificate: () => credentials.stats() }
}

/**
 * Creates the transport of a node that has the cluster secret instead of a certificate.
 *
 * @throws ClusterError `TRANSPORT_UNAVAILABLE` on Bun and Deno
 */
export function tlsSecretTransport(
  keyOf: PreSharedKeyOf,
  pid: Pid,
  options: Partial<TlsTuning> = {},
): Transport {
  if ('bun' in process.versions || 'deno' in process.versions) {
    const found = 'tls:// with a cluster secret works only on Node.js'
    const message = `${found}: use Node.js, or createNode with nats://`
    throw new ClusterError('TRANSPORT_UNAVAILABLE', message)
  }
  const authenticator = secretAuthenticator(keyOf, pid)
  return transportOf({ ...DEFAULT_TUNING, ...options, authenticator })
}

function transportOf(parts: TlsParts): Transport {
  return {
    name: 'tls',
    traits: { proves: 'pids' },
    bind: (endpoint, limits, handler) => new TlsBinding(parts, endpoint, limits, handler),
    connect: (endpoint, limits, handler) => new TlsConnection(parts, endpoint, limits, handler),
    descriptorBudget: (connections) => descriptorBudget(connections, 0, DESCRIPTORS_PER_CONNECTION),
  }
}

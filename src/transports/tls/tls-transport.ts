/** The TLS transport: frames over `tls://`, with certificates at both ends. */
import { type CredentialSource, readCredentials } from '../../keys/read-credentials.ts'
import type { Transport } from '../../ports/transport.ts'
import { descriptorBudget } from '../net/descriptors.ts'
import { wallMs } from './handshake.ts'
import { LiveCredentials } from './live-credentials.ts'
import { TlsBinding } from './tls-binding.ts'
import { TlsConnection } from './tls-connection.ts'
import type { TlsTuning } from './tls-parts.ts'

const DEFAULT_TUNING: TlsTuning = { handshakeMs: 10_000, silenceMs: 9_000, reloadMs: 1_000 }
/** The dialled socket, and the one that the peer dials in return. */
const DESCRIPTORS_PER_CONNECTION = 2

/**
 * Creates the transport of one node. It holds nothing open beyond its bindings and connections.
 *
 * @param warn is told of files that cannot be reloaded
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
  const parts = { ...tuning, credentials, identify: source.identify }
  return {
    name: 'tls',
    traits: { proves: 'pids' },
    bind: (endpoint, limits, handler) => new TlsBinding(parts, endpoint, limits, handler),
    connect: (endpoint, limits, handler) => new TlsConnection(parts, endpoint, limits, handler),
    descriptorBudget: (connections) => descriptorBudget(connections, 0, DESCRIPTORS_PER_CONNECTION),
    certificate: () => credentials.stats(),
  }
}

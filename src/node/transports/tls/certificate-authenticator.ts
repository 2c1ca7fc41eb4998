/** Authenticates both ends by their certificates. */
import { createServer } from 'node:tls'
import type { Identify } from '../../../common/keys/certificate-names.ts'
import { contextOptionsOf } from '../../../common/keys/trial-handshake.ts'
import type { Authenticator } from './authenticator.ts'
import { HANDSHAKE_OPTIONS, authenticate } from './handshake.ts'
import type { LiveCredentials } from './live-credentials.ts'

/**
 * Creates an authenticator that uses certificates. Each new connection uses the most recently
 * loaded ones.
 */
export function certificateAuthenticator(
  credentials: LiveCredentials,
  identify: Identify,
): Authenticator {
  return {
    distrusted: credentials.distrusted,
    causes: [[/alert handshake failure/, 'it may be using a cluster secret, not certificates']],
    createServer(owner) {
      const options = contextOptionsOf(credentials.current)
      const server = createServer({ ...options, ...HANDSHAKE_OPTIONS })
      owner.add(
        credentials.reloads.subscribe((next) => server.setSecureContext(contextOptionsOf(next))),
      )
      return server
    },
    dialOptions: () => ({ ...HANDSHAKE_OPTIONS, secureContext: credentials.context }),
    checkCaller(socket, { admitsPid = () => true }) {
      const pids = authenticate(socket, identify)
      if (typeof pids === 'string' || pids.some((pid) => admitsPid(pid))) return pids
      return (
        `has the certificate of node ${pids.join(', ')}, which is not among the peers of the ` +
        'listening node'
      )
    },
    checkListener(socket, { to }) {
      const pids = authenticate(socket, identify)
      if (typeof pids === 'string') return pids
      if (to === undefined || pids.includes(to)) return undefined
      return `has the certificate of node ${pids.join(', ')}, not of node ${to}`
    },
  }
}

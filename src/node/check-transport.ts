/** Checks that a transport can enforce a node's security settings. */
import type { NodeConfig } from './config/config.ts'
import { ClusterError } from '../common/model/cluster-error.ts'
import { provesPids } from '../common/model/endpoint.ts'
import { plainServerError } from '../common/model/nats.ts'
import type { Transport } from '../common/ports/transport.ts'

/**
 * Rejects a transport that would ignore the node's keys or secret. Unless `insecure` is set, also
 * rejects a transport that uses an unencrypted server, or lacks the authentication that `tls://`
 * and `nats://` need.
 *
 * @throws ClusterError `KEYS_CONFLICT`, `INSECURE_CONNECT`
 */
export function checkTransport(
  { pid, bind, keys, preSharedKeyOf, insecure }: NodeConfig,
  transport: Transport,
): void {
  const proves = transport.traits?.proves ?? 'keys'
  const conflict = (needs: string, advice: string, what = 'them'): ClusterError => {
    const lack = `the transport "${transport.name}" cannot verify ${what}`
    const found = `node ${pid} ${needs}, but ${lack}`
    return new ClusterError('KEYS_CONFLICT', `${found}: ${advice}`)
  }
  if (keys !== undefined && proves !== 'keys') {
    throw conflict('has keys', 'remove them, or use a different transport')
  }
  if (preSharedKeyOf !== undefined && transport.name !== 'tls') {
    throw conflict('has a cluster secret', 'remove the secret, or omit the transport option', 'it')
  }
  const server = transport.traits?.plainServer
  if (server !== undefined && !insecure) throw plainServerError(server)
  if (provesPids(bind) && proves !== 'pids' && !insecure) {
    const advice = 'use createNode without the transport option, or set "insecure": true in tests'
    throw conflict(`at ${bind} needs its transport to authenticate peers`, advice, 'their pids')
  }
}

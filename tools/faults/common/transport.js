/** Chooses ZeroMQ or TLS for the nodes of a run. Child processes inherit the choice. */
import { tempFolder } from '../../harness/temp-folder.js'
import { generateClusterSecret } from '../../../dist/keys/cluster-secret.js'

const isTls = () => process.env.RX_CLUSTER_FAULTS_SCHEME === 'tls'

/** @param {number} lastPid certificates are made for the pids from 1 to this one */
export async function useTls(lastPid) {
  const { nodeCertificates } = await import('../../harness/certificates.js')
  const pids = Array.from({ length: lastPid }, (_, index) => index + 1)
  const { caFile, certFile, keyFile } = await nodeCertificates(tempFolder(), 'faults', pids)
  Object.assign(process.env, {
    RX_CLUSTER_FAULTS_SCHEME: 'tls',
    RX_CLUSTER_TLS_CA_FILE: caFile,
    RX_CLUSTER_TLS_CERT_FILE: certFile,
    RX_CLUSTER_TLS_KEY_FILE: keyFile,
    // Scenarios name their clusters differently.
    RX_CLUSTER_TLS_IDENTITY: 'urn:rx-cluster:faults:{pid}',
  })
}

/**
 * @param {number} port
 * @returns {string}
 */
export function endpointAt(port) {
  return `${isTls() ? 'tls' : 'tcp'}://127.0.0.1:${port}`
}

/** @returns {string | undefined} a new cluster secret, unless the nodes have certificates */
export function secretOfRun() {
  return isTls() ? undefined : generateClusterSecret()
}

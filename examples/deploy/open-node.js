/** Opens the node of this process, as the variables of its environment say. */
import { isIPv6 } from 'node:net'
import { createNode, health } from 'rx-cluster'
import { configFile, dns, ipv4Address, ipv4Pid, ordinalPid } from 'rx-cluster/discovery'
import { tap } from 'rxjs'

/** Messages wait this long for a restarted peer, whose old address DNS may cache for 30 s. */
const TTL_MS = 90_000
/** Nodes that have had no answer from DNS yet. */
const undiscovered = new WeakSet()

/**
 * Opens the node, and lets it follow its peers.
 *
 * - With CLUSTER_CONFIG they are those of this file. CLUSTER_PID is the pid of this process, and
 *   RX_CLUSTER_KEY_FILE has its secret key. A pod's pid defaults to its ordinal plus 1.
 * - With CLUSTER_DNS they are those of this name. RX_CLUSTER_SECRET_FILE has the secret of the
 *   cluster, POD_IP the address of this process if it has several.
 */
export async function openNode({ CLUSTER_CONFIG, CLUSTER_PID, CLUSTER_DNS } = process.env) {
  if (CLUSTER_CONFIG !== undefined) {
    const pid = CLUSTER_PID === undefined ? ordinalPid() : Number(CLUSTER_PID)
    const node = await createNode(CLUSTER_CONFIG, pid)
    configFile(CLUSTER_CONFIG).subscribe(node.peers)
    return node
  }
  if (CLUSTER_DNS === undefined) throw new Error('set CLUSTER_CONFIG, or CLUSTER_DNS')
  // The names of SRV records begin so; the pods of a StatefulSet have an ordinal in them.
  const isSrv = CLUSTER_DNS.startsWith('_')
  const address = process.env.POD_IP || ipv4Address()
  const host = isIPv6(address) ? `[${address}]` : address
  const config = { cluster: 'orders', endpoint: `tcp://${host}:7000`, ttlMs: TTL_MS }
  const node = await createNode(config, isSrv ? ordinalPid() : ipv4Pid())
  undiscovered.add(node)
  dns(CLUSTER_DNS, isSrv ? { srv: '' } : { port: 7000 })
    .pipe(tap(() => undiscovered.delete(node)))
    .subscribe(node.peers)
  return node
}

/**
 * Returns whether discovery has answered, with at least CLUSTER_MIN_PEERS peers. Until then a
 * broadcast would reach nobody, and the node would count as a majority of one.
 *
 * @param {import('rx-cluster').ClusterNode} node
 * @returns {boolean}
 */
export function knowsPeers(node) {
  const min = Number(process.env.CLUSTER_MIN_PEERS ?? 0)
  return !undiscovered.has(node) && node.peers.value.size >= min
}

/**
 * Returns the answer to a readiness probe.
 *
 * @param {import('rx-cluster').ClusterNode} node
 * @returns {import('rx-cluster').Health}
 */
export function readiness(node) {
  const state = health(node)
  return { ...state, ready: state.ready && knowsPeers(node) }
}

/** @returns {string} HOST, or every address of the family in which the pod is probed */
export function httpHost({ HOST, POD_IP = '' } = process.env) {
  return HOST ?? (isIPv6(POD_IP) ? '::' : '0.0.0.0')
}

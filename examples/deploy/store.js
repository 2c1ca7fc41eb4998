/** One replica of a store, with probes and metrics. Other nodes use it with `connectStore`. */
import { createServer } from 'node:http'
import { createNode, health, joinCluster, logTo, metricsText } from 'rx-cluster'
import { serveDashboard } from 'rx-cluster/dashboard'
import { configFile, ordinalPid } from 'rx-cluster/discovery'
import { fileStorage, openStore } from 'rx-cluster/raft'

// Handle signals before joining, which may take a minute. Process 1 of a container ignores a
// signal that has no handler.
let onSignal = () => process.exit()
for (const signal of ['SIGTERM', 'SIGINT']) process.once(signal, () => onSignal())

const { CLUSTER_CONFIG, CLUSTER_PID, HOST, PORT = 8080 } = process.env
// A replica owns a folder, so its pid is fixed. A pod's pid is its ordinal plus 1.
const pid = CLUSTER_PID ? Number(CLUSTER_PID) : ordinalPid()
const node = await (CLUSTER_CONFIG ? createNode(CLUSTER_CONFIG, pid) : join())
if (CLUSTER_CONFIG) configFile(CLUSTER_CONFIG).subscribe(node.peers)
serveDashboard(node, { name: 'store' }).subscribe()
// Discards the broadcasts of the store's clients, which would otherwise back up at their senders.
node.inbox.subscribe()
logTo(node, { info: console.info, warn: console.warn, error: console.error })

// The members are used only with an empty folder, to found or find the group. After that, the log
// has the membership.
const listed = (process.env.STORE_MEMBERS ?? '1,2,3').split(',').map(Number)
const members = [...new Set([...listed, node.pid])]
const storage = fileStorage(process.env.STORE_DIR ?? `data/${node.pid}`)
const store = openStore(node, { group: 'store', members, storage })

const server = createServer(({ url }, response) => {
  if (url === '/metrics') {
    response.setHeader('content-type', 'text/plain; version=0.0.4; charset=utf-8')
    response.end(metricsText(node))
  } else if (url === '/livez' || url === '/readyz') {
    // A replica needs a leader to be ready. `min: 0` ignores the links to the store's clients.
    const state = health(node, { min: 0 })
    response.statusCode = url === '/livez' || state.ready ? 200 : 503
    response.setHeader('content-type', 'application/json').end(JSON.stringify(state))
  } else {
    response.writeHead(404).end()
  }
})
server.listen(Number(PORT), HOST)

/** Joins the cluster of `express.js` or `fastify.js`, with the same variables. */
function join() {
  const { CLUSTER_NAME: cluster = 'orders', CLUSTER_DNS: dns, CLUSTER_HOST: host } = process.env
  const { CLUSTER_SCHEME: scheme, CLUSTER_SEEDS, CLUSTER_PORT = 7200 } = process.env
  const seeds = CLUSTER_SEEDS?.split(',')
  const { CLUSTER_MIN_PEERS } = process.env
  const minPeers = CLUSTER_MIN_PEERS ? Number(CLUSTER_MIN_PEERS) : undefined
  const port = Number(CLUSTER_PORT)
  return joinCluster({ cluster, scheme, dns, seeds, host, port, minPeers, pid })
}

/** @param {number} exitCode */
async function stop(exitCode) {
  if (process.exitCode !== undefined) return
  process.exitCode = exitCode
  // Close the node first, which lets a leader transfer its leadership.
  await node.close()
  server.close()
  server.closeAllConnections()
  console.log(JSON.stringify({ type: 'closed', pid: node.pid }))
  process.exit()
}

onSignal = () => stop(0)
// Exit if the replica fails, as after a disk error, so that it is restarted. The log has the cause.
store.replica.status.subscribe({ error: () => stop(1) })
// Do the same if the node closes by itself, as after a pid conflict.
node.closing.subscribe(() => stop(1))

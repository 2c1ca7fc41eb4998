/** A process beside the Deployment. It prints its number of peers, and its warnings as errors. */
import { joinCluster, logTo } from 'rx-cluster'

const {
  CLUSTER_NAME: cluster,
  CLUSTER_DNS: dns,
  CLUSTER_PORT: port,
  CLUSTER_SCHEME: scheme,
} = process.env
const node = await joinCluster({ cluster, dns, port: Number(port), scheme, hardened: true })
const warn = (fields, text) =>
  console.error(`${text} ${JSON.stringify({ ...fields, err: fields.err?.message })}`)
logTo(node, { info() {}, warn, error: warn })
node.peers.subscribe(({ size }) => console.log(size))
process.once('SIGTERM', () => node.close().then(() => process.exit()))

// A node that starts with few descriptors left, and loses the rest once its peer is connected.
import { closeSync, openSync } from 'node:fs'
import { createNode } from '../../../dist/index.js'
import { devNull } from 'node:os'
import { firstValueFrom } from 'rxjs'
import { settings } from '../../harness/child-commands.js'
import { setTimeout as sleep } from 'node:timers/promises'
import { endpointAt } from '../common/transport.js'

const { cluster, clusterSecret, pid, port, peer, left } = settings
const self = { pid, endpoint: endpointAt(1), bind: endpointAt(port) }

const start = () => createNode({ cluster, peers: [self, peer] }, pid, { clusterSecret })
const taken = takeDescriptors()
release(taken, left)
const refusal = await start().then(
  (node) => node.close(),
  ({ name, code }) => (name === 'ClusterError' ? code : `no ClusterError: ${name} ${code}`),
)
release(taken)
const node = await start()
await firstValueFrom(node.ready())
const late = takeDescriptors()
// The links break and the peers change, with nothing left to open a socket.
node.removePeer(peer.pid)
try {
  node.addPeer(peer)
} catch (error) {
  if (error.code !== 'DESCRIPTORS_EXHAUSTED') throw error
}
await sleep(50)
release(late)
if (!node.peers.value.has(peer.pid)) node.addPeer(peer)
await firstValueFrom(node.ready())
takeDescriptors()
await node.close()
process.send({ id: 0, answer: { refusal } })

function takeDescriptors() {
  const descriptors = []
  try {
    for (;;) descriptors.push(openSync(devNull))
  } catch {
    return descriptors
  }
}

function release(descriptors, count = descriptors.length) {
  for (const descriptor of descriptors.splice(0, count)) closeSync(descriptor)
}

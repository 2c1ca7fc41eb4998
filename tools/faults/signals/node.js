// A node that closes on a signal, as the documents advise, and is busy all the time.
import { createNode } from '../../../dist/index.js'
import { settings } from '../../harness/child-commands.js'
import { endpointAt } from '../common/transport.js'

const { clusterSecret, cluster, pid, port, peer, closeAfterMs } = settings
const self = { pid, endpoint: endpointAt(1), bind: endpointAt(port) }

const node = await createNode({ cluster, peers: [self, peer] }, pid, { clusterSecret })
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => void node.close())
process.send({ id: 0 })
node.inbox.subscribe()
const timers = [
  setInterval(() => {
    for (let count = 0; count < 100; count++)
      node.outbox.next({ pid: peer.pid, msg: { incarnation: 0, sequence: count, text: 'busy' } })
  }, 5),
  setInterval(() => {
    node.removePeer(peer.pid)
    node.addPeer(peer)
  }, 150),
  setTimeout(() => void node.close(), closeAfterMs),
]
node.links.subscribe({ complete: () => timers.forEach(clearTimeout) })

/** A Nest service and a listener on NATS, which block their thread for 3 s on request. */
import 'reflect-metadata'
import { defineTopic, joinCluster, listen } from 'rx-cluster'
import { ClusterServer } from 'rx-cluster/nestjs'

const node = await joinCluster(JSON.parse(process.argv[2]))
const server = new ClusterServer({ node, service: 'mailer' })
server.addHandler('order.placed', async () => void process.send('event'), true)
await new Promise((resolve) => server.listen(resolve))
const News = defineTopic({ name: 'news', value: (_value) => true })
listen(node, News, '>', { ready: () => process.send('up') }).subscribe(() => process.send('message'))
process.on('message', () => process.send('busy', () => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 3_000)))
process.on('disconnect', () => process.exit())

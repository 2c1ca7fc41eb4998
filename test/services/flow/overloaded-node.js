/** A provider whose handlers take 20 ms of its thread, as a request and as a Nest service. */
import 'reflect-metadata'
import { createNode, defineRequest, handle } from '../../../dist/index.js'
import { ClusterServer } from '../../../dist/nestjs.js'

const any = () => true
const node = await createNode(JSON.parse(process.argv[2]), 2)
const ran = []
const work = (id) => {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 20)
  return ran.push(id)
}

handle(node, defineRequest({ name: 'job', request: any, reply: any }), ({ msg }) => work(msg), { offer: true }).subscribe()
const server = new ClusterServer({ node, service: 'jobs', shed: process.argv[3] === 'true' })
server.addHandler('job', async (id) => work(await id))
server.addHandler('event', async (id) => work(await id), true)
server.listen(() => process.send('ready'))
process.on('message', () => process.send(ran)).on('disconnect', () => process.exit())

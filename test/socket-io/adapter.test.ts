/** The adapter's losses, mistakes and life cycle, with servers in one process. */
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { type ClusterNode, type Missed, memoryTransport, openNode } from 'rx-cluster'
import { type AdapterOptions, createAdapter } from 'rx-cluster/socket.io'
import { Server } from 'socket.io'
import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { gapWarnings } from '../../src/socket-io/gap-warnings.ts'
import { connect, eventually, next } from './clients.ts'

let nodes: ClusterNode[]
let servers: Server[]
let warnings: string[]

async function serve(pid: number, options?: AdapterOptions, joined?: Promise<unknown>, settings?: object) {
  const http = createServer()
  const io = new Server(http, { ...settings, adapter: createAdapter(joined?.then(() => nodes[pid]!) ?? nodes[pid]!, options) })
  servers.push(io)
  await once(http.listen(0, '127.0.0.1'), 'listening')
  return Object.assign(io, { port: (http.address() as AddressInfo).port })
}

const countsOf = (all: Server[]) => Promise.all(all.map((io) => io.sockets.adapter.serverCount()))
const knowEachOther = (...all: Server[]) =>
  eventually(async () => expect(await countsOf(all)).toEqual(all.map(() => all.length)))

/** Publishes more in one task than the queue for a node holds. */
function overflow(io: Server) {
  for (let index = 0; index < 200; index++) io.to('nobody').emit('large', 'x'.repeat(1_000))
}

beforeEach(() => {
  const transport = memoryTransport({ microtask: queueMicrotask })
  const peers = [0, 1].map((pid) => ({ pid, endpoint: `inproc://socket-io-${pid}` }))
  nodes = peers.map(({ pid }) => openNode({ peers, topicBufBytes: 65_536, maxMessageBytes: 32_768 }, pid, { transport }))
  servers = []
  warnings = []
  vi.spyOn(process, 'emitWarning').mockImplementation((warning) => void warnings.push(`${warning}`))
})
afterEach(async () => {
  await Promise.all(servers.map((io) => io.close()))
  await Promise.all(nodes.map((node) => node.close()))
  vi.restoreAllMocks()
})

const ownWarnings = () => warnings.filter((one) => one.includes('Socket.IO'))

it('refuses a wrong node and a wrong option', () => {
  expect(() => createAdapter({} as never)).toThrow(/createAdapter.*node: expected a node/s)
  expect(() => createAdapter(nodes[0]!, { mised() {} } as never)).toThrow(/mised.*missed/)
})

it('gives its own clients a broadcast before a later emit or disconnect', async () => {
  const io = await serve(0)
  const client = await connect(io.port)
  const socket = io.sockets.sockets.get(client.id!)!
  io.socketsJoin('a')
  io.to('a').emit('first')
  socket.emit('second')
  socket.disconnect()
  await next(client, 'disconnect')
  expect(client.heard).toEqual([['first'], ['second']])
})

it('connects the servers of one node, and keeps topics apart', async () => {
  const [one, other, apart] = [await serve(0), await serve(0), await serve(1, { topic: 'admin' })]
  await knowEachOther(one, other)
  const [client, outsider] = [await connect(other.port), await connect(apart.port)]
  one.emit('news')
  expect((await one.fetchSockets()).map(({ id }) => id)).toEqual([client.id])
  apart.emit('own')
  await eventually(() => expect([client.heard, outsider.heard]).toEqual([[['news']], [['own']]]))
})

it('warns once of an overflow, however many namespaces and gaps it has', async () => {
  const [sender, receiver] = [await serve(0), await serve(1)]
  for (const name of ['/a', '/b']) receiver.of(name)
  await knowEachOther(sender, receiver)
  for (const round of [1, 2]) {
    const before = nodes[1]!.stats().flow!.missed
    overflow(sender)
    await eventually(() => expect(nodes[1]!.stats().flow!.missed, `round ${round}`).toBeGreaterThan(before))
  }
  expect(ownWarnings()).toEqual([expect.stringContaining('clients of node 1 have missed broadcasts from node 0')])
})

it('gives each gap to `missed` instead', async () => {
  const gaps: Missed[] = []
  const [sender, receiver] = [await serve(0), await serve(1, { missed: (gap) => gaps.push(gap) })]
  receiver.of('/a')
  await knowEachOther(sender, receiver)
  overflow(sender)
  await eventually(() => expect(gaps).not.toEqual([]))
  expect(gaps).toEqual([{ pid: 0, reason: 'dropped', count: nodes[1]!.stats().flow!.missed }])
  expect(ownWarnings()).toEqual([])
})

it('warns once for each outage, and again if a loss follows an overflow', () => {
  let nowMs = 0
  const missed = gapWarnings(0, { monotonicMs: () => nowMs, warn: (text) => warnings.push(text) })
  const warns = (afterMs: number, pid: number, reason: Missed['reason']) => {
    nowMs += afterMs
    missed({ pid, reason })
    return warnings.splice(0).length
  }
  const counts = [warns(0, 1, 'lost'), warns(0, 2, 'dropped'), warns(9_000, 1, 'dropped'), warns(9_000, 1, 'dropped')]
  expect([...counts, warns(1, 1, 'lost'), warns(11_000, 1, 'dropped')]).toEqual([1, 1, 0, 0, 1, 1])
  expect([warns(0, 3, 'lost'), warns(100, 3, 'lost'), warns(11_000, 3, 'lost')]).toEqual([1, 0, 1])
})

it('warns of a message that JSON cannot hold, or that is too large', async () => {
  const [sender, receiver] = [await serve(0), await serve(1)]
  await knowEachOther(sender, receiver)
  const client = await connect(sender.port)
  for (const _ of [1, 2]) sender.serverSideEmit('count', 1n)
  expect(warnings.splice(0)).toEqual([expect.stringMatching(/not sent to the other nodes: .*BigInt/)])
  for (const length of [40_000, 40_001]) sender.emit('large', 'x'.repeat(length))
  await next(client, 'large')
  expect(warnings).toEqual([expect.stringContaining('too-large')])
})

it('serves its own clients after the node has closed, and warns that it reaches no others', async () => {
  const [closed, other] = [await serve(0), await serve(1)]
  await knowEachOther(closed, other)
  const client = await connect(closed.port)
  await nodes[0]!.close()
  await knowEachOther(other)
  expect(ownWarnings()).toEqual([])
  for (const _ of [1, 2]) expect(await closed.fetchSockets()).toHaveLength(1)
  expect(warnings.splice(0)).toEqual([expect.stringContaining('answered by this server alone, because node 0 is closed')])
  closed.emit('news')
  await next(client, 'news')
  expect(ownWarnings()).toEqual([expect.stringContaining('node 0 is closed')])
})

it('still broadcasts after the server has closed, but no request waits for it', async () => {
  const [closed, other] = [await serve(0), await serve(1)]
  await knowEachOther(closed, other)
  const client = await connect(other.port)
  await closed.close()
  closed.emit('left')
  await next(client, 'left')
  expect(await countsOf([other])).toEqual([1])
})

it('applies each toJSON once, and gives other servers its result as JSON', async () => {
  const [one, other] = [await serve(0), await serve(1)]
  const client = await connect(other.port)
  await knowEachOther(one, other)
  const queue = [1, 2]
  const price = {
    cents: 500,
    bytes: Buffer.of(1),
    toJSON() {
      return { ...this, cents: this.cents / 100 }
    },
  }
  const heard = new Promise((resolve) => other.on('order', (...values) => resolve(values)))
  one.serverSideEmit('order', price, { toJSON: () => queue.splice(0) })
  expect(await heard).toEqual([{ cents: 5, bytes: { type: 'Buffer', data: [1] } }, [1, 2]])
  one.emit('price', price)
  await next(client, 'price')
  expect(client.heard).toEqual([['price', { cents: 5, bytes: Buffer.of(1) }]])
})

it('sends a Buffer in the result of a toJSON as bytes, to remote clients as to local ones', async () => {
  const [one, other] = [await serve(0), await serve(1)]
  const clients = [await connect(one.port), await connect(other.port)]
  await knowEachOther(one, other)
  const bytes = Buffer.of(1, 2)
  const file = { secret: Buffer.of(3), toJSON: () => ({ bytes }) }
  class Itself {
    bytes = bytes
    toJSON() {
      return this
    }
  }
  one.emit('files', file, { toJSON: () => [file] }, { toJSON: () => bytes }, new Itself(), { toJSON: () => null }, new Date(0))
  await Promise.all(clients.map((client) => next(client, 'files')))
  const event = ['files', { bytes }, [{ bytes }], bytes, { bytes }, null, new Date(0).toJSON()]
  expect(clients.map(({ heard }) => heard)).toEqual([[event], [event]])
})

it('serves its own clients during the join, and sends their messages afterwards, in order', async () => {
  let join!: () => void
  const [early, other] = [await serve(0, {}, new Promise<void>((resolve) => (join = resolve))), await serve(1)]
  const [near, far] = [await connect(early.port), await connect(other.port)]
  const bytes = Buffer.from([1])
  early.emit('first', bytes)
  await next(near, 'first')
  bytes[0] = 2
  expect(await early.local.fetchSockets()).toHaveLength(1)
  near.on('ask', (reply) => reply('near'))
  far.on('ask', (reply) => reply('far'))
  const replies = early.timeout(30_000).emitWithAck('ask')
  early.emit('last')
  join()
  expect((await replies).toSorted()).toEqual(['far', 'near'])
  await eventually(() => expect(far.heard).toEqual([['first', Buffer.from([1])], ['ask', expect.any(Function)], ['last']]))
  expect(await early.local.timeout(30_000).emitWithAck('ask')).toEqual(['near'])
  expect(ownWarnings()).toEqual([])
})

it('lists the room for a handler of disconnect, during the close of the server and of its node', async () => {
  const [leaving, staying] = [await serve(0), await serve(1)]
  leaving.on('connection', (socket) =>
    socket.on('disconnect', async () => leaving.emit('members', (await leaving.fetchSockets()).length)),
  )
  const [, client] = [await connect(leaving.port), await connect(staying.port)]
  await knowEachOther(leaving, staying)
  await Promise.all([leaving.close(), nodes[0]!.close()])
  await eventually(() => expect(client.heard).toEqual([['members', 1]]))
  expect(ownWarnings()).toEqual([])
})

it('asks the other servers after the server has closed', async () => {
  const [closed, other] = [await serve(0), await serve(1)]
  const client = await connect(other.port)
  await closed.close()
  expect((await closed.fetchSockets()).map(({ id }) => id)).toEqual([client.id])
  expect(await countsOf([other])).toEqual([1])
})

it('warns once of connectionStateRecovery and of a client of an emitter', async () => {
  const recovering = await serve(0, {}, undefined, { connectionStateRecovery: {} })
  const emitter = await serve(1, { emitOnly: true })
  recovering.of('/a')
  const [client] = [await connect(recovering.port), await connect(emitter.port)]
  emitter.emit('news', 1)
  expect(await next(client, 'news')).toEqual([1])
  const texts = [/recovers nothing.*every socket.emit goes to all nodes/, /emitOnly has a client/]
  expect(ownWarnings()).toEqual(texts.map((text) => expect.stringMatching(text)))
})

it('lists the sockets of all servers in allSockets', async () => {
  const [one, two] = [await serve(0), await serve(1)]
  const [near, far] = [await connect(one.port), await connect(two.port)]
  await knowEachOther(one, two)
  expect(await one.allSockets()).toEqual(new Set([near.id, far.id]))
  expect([await one.in(far.id!).allSockets(), ownWarnings()]).toEqual([new Set([far.id]), []])
})

it('refuses a Socket.IO before 4.4 at its start', () => {
  class OldServer extends Server {}
  Object.assign(OldServer.prototype, { attachApp: undefined })
  expect(() => new OldServer({ adapter: createAdapter(nodes[0]!) })).toThrow('needs Socket.IO 4.4 or later')
})

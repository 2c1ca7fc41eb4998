/** Three processes with a client each act as one server, as Socket.IO expects of a cluster adapter. */
import type { ClusterNode } from 'rx-cluster'
import type { Server } from 'socket.io'
import { afterAll, beforeAll, beforeEach, describe, expect, it, onTestFinished } from 'vitest'
import { Child } from '../../tools/harness/child.js'
import { freePorts } from '../../tools/harness/ports.js'
import { connect, eventually, next } from './clients.ts'

type Scope = { io: Server; node: ClusterNode; notes: unknown[]; warnings: string[] }
type Instance = Awaited<ReturnType<typeof start>>

async function start(settings: object) {
  const child = new Child('server', new URL('server.js', import.meta.url), { settings })
  const port: number = await child.hello
  /** Runs a function in the process, where it has no access to the variables of the test. */
  const run = <T, Args extends unknown[]>(work: (scope: Scope, ...args: Args) => T, ...args: Args): Promise<Awaited<T>> =>
    child.ask('run', { source: `${work}`, args })
  return { child, port, run }
}

const knowEachOther = (all: Instance[], namespace = '/') =>
  eventually(async () => {
    const counts = all.map(({ run }) => run(({ io }, name) => io.of(name).adapter.serverCount(), namespace))
    expect(await Promise.all(counts)).toEqual(all.map(() => all.length))
  })

describe('with joinCluster', () => {
  let servers: Instance[]
  let first: Instance['run']
  let clients: Awaited<ReturnType<typeof connect>>[]
  let ids: string[]

  /** Returns what each client has heard, up to a later broadcast of the first server. */
  async function heard(all = clients, namespace = '/') {
    const ends = all.map((client) => next(client, 'end'))
    await first(({ io }, name) => io.of(name).emit('end'), namespace)
    await Promise.all(ends)
    return all.map((client) => client.heard.splice(0).slice(0, -1))
  }
  const join = (at: number, ...rooms: string[]) =>
    servers[at]!.run(({ io }, id, names) => io.sockets.sockets.get(id)!.join(names), ids[at]!, rooms)
  async function membersOf(room: string) {
    await heard()
    return Promise.all(servers.map(({ run }) => run(({ io }, name) => io.sockets.adapter.rooms.has(name), room)))
  }
  const answerWith = (...answers: unknown[]) =>
    answers.forEach((answer, at) => clients[at]!.on('ask', (reply) => reply(answer)))

  beforeAll(async () => {
    const [seed, ...ports] = await freePorts(3)
    const joining = (port: number) =>
      start({ join: { cluster: 'chat', host: '127.0.0.1', port, portCount: 1, seeds: [`tcp://127.0.0.1:${seed}`] } })
    servers = [await joining(seed!), ...(await Promise.all(ports.map(joining)))]
    first = servers[0]!.run
    await knowEachOther(servers)
  }, 180_000)
  afterAll(async () => {
    const warnings = await Promise.all(servers.map(({ run }) => run((scope) => scope.warnings)))
    const endings = await Promise.all(servers.map(({ child }) => child.close()))
    expect(warnings.flat().filter((one) => one.includes('Socket.IO'))).toEqual([])
    expect(endings.map(({ code }) => code)).toEqual([0, 0, 0])
  })
  beforeEach(async () => {
    for (const { run } of servers) {
      await run(({ io, notes }) => {
        io.local.disconnectSockets(true)
        io.removeAllListeners('hello')
        notes.length = 0
      })
    }
    clients = await Promise.all(servers.map(({ port }) => connect(port)))
    ids = clients.map(({ id }) => id!)
  })

  it('gives the clients of all servers the same values, binary ones too', async () => {
    await first(({ io }) => {
      const nested = { files: [new Uint16Array([1, 2]).subarray(1), new Uint8Array([5]).buffer] }
      io.emit('news', 1, '2', Buffer.of(3, 4), nested, new Date(0), new (class { id = 7 })(), undefined, '\ud83d')
    })
    const nested = { files: [Buffer.of(2, 0), Buffer.of(5)] }
    const event = ['news', 1, '2', Buffer.of(3, 4), nested, new Date(0).toJSON(), { id: 7 }, null, '\ud83d']
    expect(await heard()).toEqual([[event], [event], [event]])
  })

  it('keeps a broadcast within its namespace', async () => {
    for (const { run } of servers) await run(({ io }) => void io.of('/ab.*'))
    const others = await Promise.all(servers.map(({ port }) => connect(port, '/ab.*')))
    await first(({ io }) => io.of('/ab.*').emit('news'))
    expect(await heard(others, '/ab.*')).toEqual([[['news']], [['news']], [['news']]])
    expect(await heard()).toEqual([[], [], []])
  })

  it('broadcasts to a room, to all but a room, and to local clients', async () => {
    await join(1, 'a')
    await first(({ io }) => [io.to('a').emit('in'), io.except('a').emit('out'), io.local.emit('local')])
    expect(await heard()).toEqual([[['out'], ['local']], [['in']], [['out']]])
  })

  it('keeps the order of 1,000 broadcasts', async () => {
    await first(({ io }) => {
      for (let index = 0; index < 1_000; index++) io.emit('n', index)
    })
    const sent = Array.from({ length: 1_000 }, (_, index) => ['n', index])
    expect(await heard()).toEqual([sent, sent, sent])
  })

  it.each([
    ['numbers', [1, 2, 3]],
    ['bytes', [Buffer.of(1), Buffer.of(2), Buffer.of(3)]],
  ])('collects the acknowledgements of all clients: %s', async (_, answers) => {
    answerWith(...answers)
    const got = await first(({ io }) => io.timeout(50_000).emitWithAck('ask'))
    expect(got).toHaveLength(3)
    expect(got).toEqual(expect.arrayContaining<unknown>(answers))
  })

  it('collects no acknowledgement from an empty room', async () => {
    expect(await first(({ io }) => io.to('empty').timeout(50_000).emitWithAck('ask'))).toEqual([])
  })

  it('reports a client that does not acknowledge, with the answers of the others, and cleans up', async () => {
    answerWith(1, 2)
    const pending = () => first(({ io }) => Reflect.get(io.sockets.adapter, 'ackRequests').size as number)
    const before = await pending()
    const ask = () =>
      first(({ io }) => new Promise((resolve) => {
        io.timeout(500).emit('ask', (error: Error, got: number[]) => resolve([error.message, got.toSorted()]))
      }))
    await eventually(async () => expect(await ask()).toEqual(['operation has timed out', [1, 2]]))
    await eventually(async () => expect(await pending()).toBeLessThanOrEqual(before))
  })

  it.each([0, 1])('gets the acknowledgement of one socket of server %i', async (at) => {
    answerWith('own', 'other')
    const answer = await first(async ({ io }, id) => {
      const [socket] = await io.in(id).fetchSockets()
      return socket!.timeout(50_000).emitWithAck('ask')
    }, ids[at]!)
    expect(answer).toBe(['own', 'other'][at])
  })

  it('makes all sockets, those of a room, or one of them join', async () => {
    await Promise.all([join(0, 'a'), join(2, 'a')])
    await first(({ io }, id) => [io.socketsJoin('all'), io.in('a').socketsJoin('some'), io.in(id).socketsJoin('one')], ids[1]!)
    expect(await membersOf('all')).toEqual([true, true, true])
    expect(await membersOf('some')).toEqual([true, false, true])
    expect(await membersOf('one')).toEqual([false, true, false])
  })

  it('makes all sockets, those of a room, or one of them leave', async () => {
    await Promise.all([join(0, 'a'), join(1, 'a'), ...[0, 1, 2].map((at) => join(at, 'all', 'some', 'one'))])
    await first(({ io }, id) => [io.socketsLeave('all'), io.in('a').socketsLeave('some'), io.in(id).socketsLeave('one')], ids[1]!)
    expect(await membersOf('all')).toEqual([false, false, false])
    expect(await membersOf('some')).toEqual([false, false, true])
    expect(await membersOf('one')).toEqual([true, false, true])
  })

  it('applies a join, a broadcast and a leave in their order', async () => {
    await first(({ io }) => [io.socketsJoin('a'), io.to('a').emit('in'), io.socketsLeave('a'), io.to('a').emit('out')])
    expect(await heard()).toEqual([[['in']], [['in']], [['in']]])
  })

  it('disconnects all sockets, after an earlier broadcast', async () => {
    const reasons = Promise.all(clients.map(async (client) => (await next(client, 'disconnect'))[0]))
    await first(({ io }) => [io.emit('bye'), io.disconnectSockets(true)])
    expect(await reasons).toEqual(clients.map(() => 'io server disconnect'))
    expect(clients.map((client) => client.heard)).toEqual([[['bye']], [['bye']], [['bye']]])
  })

  it('fetches all sockets, or the local ones', async () => {
    const [all, local] = await first(async ({ io }) =>
      [await io.fetchSockets(), await io.local.fetchSockets()].map((sockets) => sockets.map(({ id }) => id)))
    expect([all!.toSorted(), local]).toEqual([ids.toSorted(), [ids[0]]])
  })

  it('fetches one socket with its handshake, data and rooms', async () => {
    const handshake = await servers[1]!.run(({ io }, id) => {
      const socket = io.sockets.sockets.get(id)!
      socket.data = { user: 'ann' }
      return socket.handshake
    }, ids[1]!)
    const fetched = await first(async ({ io }, id) =>
      (await io.in(id).fetchSockets()).map((one) => [one.handshake, one.data, one.rooms]), ids[1]!)
    expect(fetched).toEqual([[handshake, { user: 'ann' }, new Set([ids[1]])]])
  })

  it('emits to the other servers, and collects their answers', async () => {
    for (const [at, { run }] of servers.entries()) {
      await run(({ io, notes }, answer) => {
        io.on('hello', (text, reply) => (notes.push(text), reply?.(answer)))
      }, at)
    }
    const answers = await first(({ io }) => (io.serverSideEmit('hello', 'a'), io.serverSideEmitWithAck('hello', 'b')))
    expect(answers.toSorted()).toEqual([1, 2])
    expect(await Promise.all(servers.map(({ run }) => run(({ notes }) => notes)))).toEqual([[], ['a', 'b'], ['a', 'b']])
  })

  it('reports a server that does not answer', async () => {
    await servers[1]!.run(({ io }) => void io.on('hello', (reply) => reply(1)))
    const outcome = await first(({ io }) => new Promise((resolve) => {
      io.serverSideEmit('hello', (error: Error, got: unknown[]) => resolve([error.message, got]))
    }))
    expect(outcome).toEqual(['timeout reached: missing 1 responses', [1]])
  })

  it('does not wait for a server that closes its adapter', async () => {
    for (const { run } of servers) await run(({ io }) => void io.of('/leaving'))
    await knowEachOther(servers, '/leaving')
    await servers[1]!.run(({ io }) => void io.of('/leaving').on('hello', (reply) => reply(1)))
    await servers[2]!.run(({ io }) => void io.of('/leaving').on('hello', () => io.of('/leaving').adapter.close()))
    expect(await first(({ io }) => io.of('/leaving').serverSideEmitWithAck('hello'))).toEqual([1])
  })

  it('joins a dynamic namespace with its first client, and leaves it with its last', async () => {
    const team: typeof clients = []
    for (const [at, { port }] of servers.entries()) {
      team.push(await connect(port, '/team-1'))
      await eventually(() => expect(team[at]!.heard).toEqual([['team', at + 1]]))
      // Behind this, the other servers have heard of the namespace.
      await servers[at]!.run(({ io }) => io.fetchSockets().then(() => {}))
    }
    expect(await heard(team, '/team-1')).toEqual([1, 2, 3].map((count) => [['team', count]]))
    team[2]!.close()
    await knowEachOther(servers.slice(0, 2), '/team-1')
  })
})

it('goes on after a kill, warns once for all namespaces, and takes the server back', async () => {
  const config = { peers: (await freePorts(3)).map((port, pid) => ({ pid, endpoint: `tcp://127.0.0.1:${port}` })) }
  const open = async (pid: number) => {
    const server = await start({ config, pid })
    onTestFinished(async () => void (await server.child.kill()))
    await server.run(({ io }) => void ['/a', '/b'].map((name) => io.of(name)))
    return server
  }
  const [first, second, third] = await Promise.all([open(0), open(1), open(2)])
  await knowEachOther([first, second, third])
  await second.run(({ io }) => void io.on('hello', (reply) => reply(1)))
  await third.run(({ io }) => void io.on('hello', () => process.kill(process.pid, 'SIGKILL')))
  const afterBreak = first.run(async ({ io, node }) => {
    await new Promise((resolve) => node.links.subscribe((links) => links.get(2)?.state === 'down' && resolve(null)))
    return io.timeout(30_000).emitWithAck('ask')
  })
  expect(await first.run(({ io }) => io.serverSideEmitWithAck('hello'))).toEqual([1])
  expect(await afterBreak).toEqual([])

  const restarted = await open(2)
  await knowEachOther([first, second, restarted], '/b')
  const clients = await Promise.all([first, restarted].map(({ port }) => connect(port)))
  for (const { run } of [first, restarted]) await run(({ io }) => io.emit('news'))
  await eventually(() => expect(clients.map(({ heard }) => heard.length)).toEqual([2, 2]))
  const warnings = await first.run((scope) => scope.warnings.filter((one) => one.includes('Socket.IO')))
  expect(warnings).toEqual([expect.stringContaining('clients of node 0 may have missed broadcasts from node 2')])
}, 180_000)

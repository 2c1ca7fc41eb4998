/** How long requests wait, and for whom, in virtual time. */
import { AsyncLocalStorage } from 'node:async_hooks'
import { defineTopic, handle, listen, oneOf, request } from 'rx-cluster'
import { type AdapterOptions, createAdapter } from 'rx-cluster/socket.io'
import { type AsyncWorld, simulateAsync } from 'rx-cluster/testing'
import { firstValueFrom } from 'rxjs'
import { Server } from 'socket.io'
import { expect, it, onTestFinished, vi } from 'vitest'
import { flowOf } from '../../src/services/flow/flow.ts'
import { isPacked } from '../../src/socket-io/packing.ts'
import { Work } from '../services/flow/cluster.ts'

function tools(world: AsyncWorld) {
  const warnings: string[] = []
  const warn = (text: unknown) => void (`${text}`.includes('Socket.IO') && warnings.push(`${text}`))
  const spy = vi.spyOn(process, 'emitWarning').mockImplementation(warn)
  onTestFinished(() => spy.mockRestore())
  const serve = (pid: number, options?: AdapterOptions, joined?: Promise<unknown>) =>
    world.as(pid, (node) => {
      Object.assign(flowOf('test', node).mesh.environment, { warn })
      const io = new Server({ adapter: createAdapter(joined?.then(() => node) ?? node, options) })
      io.on('who', (reply) => reply(pid))
      return io
    })
  async function timed<T>(work: () => Promise<T>) {
    const startMs = Date.now()
    return [await world.as(1, work), Date.now() - startMs] as const
  }
  const who = (io: Server) => timed(async () => (await io.serverSideEmitWithAck('who')).toSorted())
  return { world, warnings, serve, timed, who }
}

const run = (body: (all: ReturnType<typeof tools>) => Promise<void>, limits = {}) =>
  simulateAsync({ peers: 3, connected: true, limits }, (world) => body(tools(world)))
const SOON = expect.toSatisfy((ms: number) => ms < 100)
const Topic = defineTopic({ name: 'socket.io', value: isPacked })

it.each([{}, { emitOnly: true }])('a first request finds the running servers, with %o', (options) =>
  run(async ({ world, serve, who }) => {
    for (const pid of [2, 3]) serve(pid)
    await world.sleep(500)
    expect(await who(serve(1, options))).toEqual([[2, 3], SOON])
  }),
)

it('beside a frozen node, it waits for half its timeout or a second, and only once', () =>
  run(async ({ world, serve, timed, who }) => {
    for (const pid of [2, 3]) serve(pid)
    await world.sleep(500)
    world.pause(3)
    const io = serve(1)
    expect(await timed(() => io.local.fetchSockets())).toEqual([[], 0])
    expect(await timed(() => io.timeout(400).fetchSockets())).toEqual([[], expect.closeTo(200, -2)])
    expect([await who(io), await who(io)]).toEqual([[[2], expect.closeTo(800, -2)], [[2], SOON]])
  }))

it.each([false, true])('beside a frozen node, requests together wait for a second, with a promised node: %s', (isPromised) =>
  run(async ({ world, serve, timed }) => {
    serve(2)
    await world.sleep(500)
    world.pause(3)
    const io = serve(1, {}, isPromised ? world.sleep(10) : undefined)
    let waitedMs = 0
    for (let count = 0; count < 10; count++) waitedMs += (await timed(() => io.timeout(isPromised ? 5_000 : 400).fetchSockets()))[1]
    expect(waitedMs).toBeLessThan(1_100)
  }),
)

it('a request that times out while it waits holds up no broadcast', () =>
  run(async ({ world, serve }) => {
    const heard = vi.fn()
    serve(2).on('news', heard)
    await world.sleep(500)
    world.pause(3)
    const io = serve(1)
    const fetched = world.as(1, () => io.timeout(400).fetchSockets()).catch(String)
    await world.sleep(60)
    world.pause(1)
    await world.sleep(400)
    world.resume(1)
    expect(await fetched).toMatch('timeout reached')
    world.as(1, () => io.serverSideEmit('news'))
    await world.sleep(100)
    expect(heard).toHaveBeenCalledOnce()
  }))

it('an answer comes before the later messages of its server', () =>
  run(async ({ world, serve, who }) => {
    const [io, other] = [serve(1), serve(2)]
    const order: string[] = []
    other.on('subscribe', (reply) => {
      reply()
      other.serverSideEmit('delta')
    })
    io.on('delta', () => order.push('delta'))
    await who(io)
    world.as(1, () => io.serverSideEmit('subscribe', () => order.push('snapshot')))
    await world.sleep(100)
    expect(order).toEqual(['snapshot', 'delta'])
  }))

it('an emitWithAck outlasts a reset connection, but holds up no close for a dead server', () =>
  run(async ({ world, warnings, serve, timed, who }) => {
    const [io] = [serve(1), serve(2)]
    await who(io)
    const ask = () => timed(() => io.timeout(3_000).emitWithAck('ask'))
    const answers = ask()
    world.inject('reset 1-2')
    expect(await answers).toEqual([[], expect.toSatisfy((ms: number) => ms < 1_000)])
    await world.sleep(1_000)
    world.pause(2)
    const unanswered = ask().catch(String)
    const closed = timed(() => world.node(1).close())
    await world.sleep(10)
    world.crash(2)
    expect((await closed)[1]).toBeLessThan(2_500)
    expect([await unanswered, warnings]).toEqual([expect.stringContaining('timed out'), [expect.stringContaining('lacks the answers')]])
  }))

it('an event that is answered locally during a close leaves before those of its callback', () =>
  run(async ({ world, serve, who }) => {
    const [io, other] = [serve(1), serve(2)]
    const heard: string[] = []
    other.on('note', (text) => heard.push(text))
    await who(io)
    const closed = world.as(1, (node) => (io.serverSideEmit('note', 'unanswered', () => {}), node.close()))
    await world.sleep(100)
    world.as(1, () => io.serverSideEmit('note', 'first', () => io.serverSideEmit('note', 'second')))
    await closed
    expect(heard).toEqual(['unanswered', 'first', 'second'])
  }))

it('a handler that drains late in the close still reaches the other servers', () =>
  run(async ({ world, warnings, serve, who }) => {
    const [io] = [serve(1), serve(2)]
    const countLate = async () => {
      await new Promise((resolve) => setTimeout(resolve, 4_400))
      return (await io.serverSideEmitWithAck('who')).length
    }
    world.as(1, (node) => handle(node, Work, countLate, { offer: true }).subscribe())
    await who(io)
    const reply = world.as(3, (node) => firstValueFrom(request(node, oneOf(), Work, 0, { timeoutMs: 10_000 })))
    await world.sleep(100)
    await world.as(1, (node) => node.close())
    expect([(await reply).msg, warnings]).toEqual([1, []])
  }))

it('a thread that blocks behind its first request still finds the servers', () =>
  run(async ({ world, serve, who }) => {
    serve(2)
    await world.sleep(500)
    const answer = who(serve(1, { emitOnly: true }))
    await world.sleep(0)
    world.pause(1)
    await world.sleep(2_000)
    world.resume(1)
    expect((await answer)[0]).toEqual([2])
  }))

it('bounds what waits for a join, and says so', () =>
  run(async ({ warnings, serve, who }) => {
    const io = serve(1, {}, new Promise(() => {}))
    expect(await who(io)).toEqual([[], 1_000])
    for (let count = 0; count < 32; count++) io.serverSideEmit('large', new Uint8Array(2 ** 20))
    expect(warnings.splice(0)).toEqual([expect.stringContaining('the node is still joining')])
    expect(await who(io)).toEqual([[], 0])
    expect(warnings).toEqual([expect.stringContaining('32 MiB are already waiting')])
  }))

it('no request waits for an emitter, also after it has asked', () =>
  run(async ({ world, serve, who }) => {
    const [io, , emitter] = [serve(1), serve(2), serve(3, { emitOnly: true })]
    await world.as(3, () => emitter.fetchSockets())
    world.pause(3)
    expect(await who(io)).toEqual([[2], SOON])
  }))

it('a request fails for a frozen server, but not during the close of its node', () =>
  run(
    async ({ world, warnings, serve, who }) => {
      const [io] = [serve(1), serve(2), serve(3)]
      await who(io)
      world.pause(3)
      await expect(who(io)).rejects.toThrow('timeout reached: missing 1 responses')
      const [answer] = await Promise.all([who(io), world.as(1, (node) => node.close())])
      expect([answer, warnings]).toEqual([[[2], 400], [expect.stringContaining('lacks the answers')]])
    },
    { closeTimeoutMs: 500 },
  ))

it('a close that waits for a request still says goodbye to the other servers', () =>
  run(async ({ world, serve, who }) => {
    const gaps: unknown[] = []
    const [io] = [serve(1), serve(2, { missed: (gap) => void gaps.push(gap) }), serve(3)]
    await who(io)
    world.pause(3)
    const fetched = world.as(1, () => io.timeout(60_000).fetchSockets())
    await Promise.all([fetched, world.as(1, (node) => node.close())])
    world.resume(3)
    await world.sleep(20_000)
    expect(gaps).toEqual([])
  }, { closeTimeoutMs: 2_000 }))

it('a request does not wait for a server that closes meanwhile', () =>
  run(async ({ serve, timed, who }) => {
    const [io, other] = [serve(1), serve(2)]
    await who(io)
    const answers = timed(() => Promise.all([io.fetchSockets(), io.timeout(5_000).emitWithAck('ask')]))
    void other.sockets.adapter.close()
    expect(await answers).toEqual([[[], []], SOON])
  }))

it('a server that sends its heartbeats is never forgotten', () =>
  run(async ({ world, serve, timed, who }) => {
    const io = serve(1)
    serve(2).on('slowly', (reply) => setTimeout(reply, 4_000, 'done'))
    await who(io)
    for (let count = 0; count < 8; count++) {
      expect((await timed(() => io.serverSideEmitWithAck('slowly')))[0]).toEqual(['done'])
      await world.sleep(10)
    }
  }))

it('namespaces share their heartbeats', () =>
  run(async ({ world, serve }) => {
    const servers = [serve(1), serve(2)]
    for (const io of servers) for (let index = 1; index < 100; index++) io.of(`/${index}`)
    const heard: unknown[] = []
    world.as(3, (node) => listen(node, Topic).subscribe(({ pid }) => pid === 1 && heard.push(pid)))
    const state = async (afterMs: number) => {
      await world.sleep(afterMs)
      heard.length = 0
      await world.sleep(5_000)
      return [heard.length, await servers[0]!.of('/7').adapter.serverCount()]
    }
    expect(await state(31_000)).toEqual([2, 2])
  }))

/** Gives a server a client, and returns a function by which that acknowledges all events. */
function addClient(io: Server) {
  const acks = new Map<number, (reply: unknown) => void>()
  io.sockets.sockets.set('ann', { id: 'ann', acks, client: { writeToEngine() {} } } as never)
  void io.sockets.adapter.addAll('ann', new Set(['ann']))
  return () => acks.forEach((ack) => ack('yes'))
}

it.each(['server', 'node'])('a close waits for the clients of a running server, and not for those of a closed %s', (closing) =>
  run(async ({ world, serve, timed, who }) => {
    const [io, closed, running] = [serve(1), serve(2), serve(3)]
    addClient(closed)
    const answer = addClient(running)
    await who(io)
    const replies = world.as(1, () => new Promise((resolve) => io.timeout(9_000).emit('ask', (_: unknown, all: unknown) => resolve(all))))
    await world.sleep(100)
    await world.as(2, (node) => (closing === 'node' ? node : closed.sockets.adapter).close())
    world.as(3, () => setTimeout(answer, 1_500))
    const close = timed(() => world.node(1).close())
    world.inject('reset 1-3')
    expect([(await close)[1], await replies]).toEqual([expect.closeTo(1_500, -2), ['yes']])
  }),
)

it('the callbacks of requests that end together run in the contexts of their callers', () =>
  run(async ({ world, serve, who }) => {
    const [io, other] = [serve(1), serve(2)]
    const [user, seen] = [new AsyncLocalStorage<string>(), [] as unknown[]]
    onTestFinished(() => user.disable())
    function signIn() {
      seen.push(user.getStore())
      user.enterWith('admin')
    }
    await who(io)
    for (const event of ['first', 'second']) world.as(1, () => user.run(event, () => io.serverSideEmit(event, signIn)))
    await world.as(2, () => other.sockets.adapter.close())
    await world.sleep(100)
    expect(seen).toEqual(['first', 'second'])
  }))

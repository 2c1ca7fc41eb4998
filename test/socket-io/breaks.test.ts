/** Requests beside a link that has just gone down, in virtual time. */
import { createAdapter } from 'rx-cluster/socket.io'
import { type AsyncWorld, simulateAsync } from 'rx-cluster/testing'
import { filter, firstValueFrom, noop } from 'rxjs'
import { Server } from 'socket.io'
import { describe, expect, it } from 'vitest'

const REQUESTS = {
  fetchSockets: async (io: Server, ms: number) => (await io.timeout(ms).fetchSockets()).map(({ data }) => data),
  emitWithAck: (io: Server, ms: number): Promise<number[]> => io.timeout(ms).emitWithAck('who'),
}
const about = (ms: number) => expect.closeTo(ms, -2)

/** Starts a server with a socket that answers with the pid. */
function serve(world: AsyncWorld, pid: number) {
  const io = world.as(pid, (node) => new Server({ adapter: createAdapter(node, { missed: noop }) }))
  const acks = { set: (_: number, ack: (pid: number) => void) => setTimeout(ack, 1, pid), delete: noop }
  io.sockets.sockets.set('one', { id: 'one', data: pid, rooms: [], handshake: {}, acks, client: { writeToEngine: noop } } as never)
  void io.sockets.adapter.addAll('one', new Set(['one']))
  return io
}

describe.each(Object.entries(REQUESTS))('%s', (_, request) => {
  async function setUp(world: AsyncWorld) {
    const [io] = world.pids.map((pid) => serve(world, pid))
    await world.sleep(500)
    async function ask(timeoutMs = 5_000) {
      const startMs = Date.now()
      return [(await world.as(1, () => request(io!, timeoutMs))).toSorted(), Date.now() - startMs]
    }
    function breakLink(pid: number, cause: string | (() => unknown)) {
      const down = firstValueFrom(world.node(1).links.pipe(filter((links) => links.get(pid)?.state === 'down')))
      if (typeof cause === 'string') world.inject(cause)
      else cause()
      return down
    }
    return { world, ask, breakLink }
  }
  const run = (body: (tools: Awaited<ReturnType<typeof setUp>>) => Promise<void>, limits = {}) =>
    simulateAsync({ peers: 3, connected: true, limits }, async (world) => body(await setUp(world)))

  it('has all answers, whether it begins before or after a reset', () =>
    run(async ({ world, ask, breakLink }) => {
      const before = ask()
      await breakLink(2, 'reset 1-2')
      const answers = [await ask(), await before]
      await world.sleep(1_500)
      expect([...answers, await ask()].map(([pids]) => pids)).toEqual([[1, 2, 3], [1, 2, 3], [1, 2, 3]])
    }))

  it('succeeds after a crash, at half its timeout or a second after the break', () =>
    run(async ({ ask, breakLink }) => {
      await breakLink(2, 'crash 2')
      expect([await ask(600), await ask(), await ask()]).toEqual([300, 700, 0].map((ms) => [[1, 3], about(ms)]))
    }))

  it('counts that second for each peer', () =>
    run(async ({ world, ask, breakLink }) => {
      await breakLink(2, 'crash 2')
      const first = ask()
      await world.sleep(600)
      await breakLink(3, 'crash 3')
      expect(await Promise.all([first, ask()])).toEqual([[[1, 3], about(1_000)], [[1], about(1_000)]])
    }))

  it('succeeds if another process takes the pid at once', () =>
    run(async ({ world, ask, breakLink }) => {
      await breakLink(2, 'crash 2')
      const answers = ask()
      world.restart(2)
      expect(await answers).toEqual([[1, 3], expect.toSatisfy((ms: number) => ms <= 1_000)])
    }))

  it.each([
    ['delay 50ms', [1, 2, 3], 1_000],
    ['delay 200ms', [1, 2, 3], 3_000],
    ['crash 2', [1, 3], 2_510],
  ])('just after a long stall and "%s", has the answers of %j', (fault, pids, withinMs) =>
    run(async ({ world, ask }) => {
      world.pause(1)
      await world.sleep(15_000)
      world.inject(fault)
      world.resume(1)
      expect(await ask()).toEqual([pids, expect.toSatisfy((ms: number) => ms <= withinMs)])
    }),
  )

  it('after a long stall, does not wait for a server that has closed', () =>
    run(async ({ world, ask }) => {
      world.pause(1)
      world.as(2, (node) => void node.close())
      await world.sleep(15_000)
      world.resume(1)
      await world.sleep(500)
      expect(await ask()).toEqual([[1, 3], about(0)])
    }))

  it('just after a long stall, does not wait for the lost servers with callsAfterStall: send', () =>
    run(async ({ world, ask }) => {
      world.pause(1)
      await world.sleep(15_000)
      world.crash(2)
      world.resume(1)
      await world.sleep(500)
      expect(await ask()).toEqual([[1, 3], about(500)])
    }, { callsAfterStall: 'send' }))

  it('does not hold up a close', () =>
    run(async ({ world, ask, breakLink }) => {
      await breakLink(2, 'crash 2')
      const [answers] = await Promise.all([ask(), world.as(1, (node) => node.close())])
      expect(answers).toEqual([[1, 3], about(0)])
    }))

  it('does not wait for a node that has said goodbye', () =>
    run(async ({ world, ask, breakLink }) => {
      await breakLink(2, () => world.as(2, (node) => node.close()))
      expect(await ask()).toEqual([[1, 3], about(0)])
    }))
})

/** Servers whose network splits into two groups, in virtual time. */
import type { Missed } from 'rx-cluster'
import { createAdapter } from 'rx-cluster/socket.io'
import { type AsyncWorld, simulateAsync } from 'rx-cluster/testing'
import { Server } from 'socket.io'
import { expect, it } from 'vitest'

/** Starts a server with one client, and returns what that client hears. */
function serve(world: AsyncWorld, pid: number) {
  const gaps: Missed[] = []
  const heard: string[] = []
  const missed = (gap: Missed) => void gaps.push(gap)
  const io = world.as(pid, (node) => new Server({ adapter: createAdapter(node, { missed }) }))
  const client = { writeToEngine: ([text]: [string]) => heard.push(JSON.parse(text.slice(1))[1]) }
  io.sockets.sockets.set('one', { id: 'one', data: pid, rooms: [], handshake: {}, client } as never)
  void io.sockets.adapter.addAll('one', new Set(['one']))
  return { io, gaps, heard }
}

it('the broadcasts of a split arrive afterwards, and a request waits for their sender', () => {
  const options = { peers: 4, connected: true }
  return simulateAsync(options, async (world) => {
    const [first, , third] = world.pids.map((pid) => serve(world, pid))
    await world.sleep(500)
    world.partition([1, 2], [3, 4])
    await world.sleep(20_000)
    const texts = Array.from({ length: 200 }, (_, index) => `${index}`.padEnd(10_000))
    for (const text of texts) world.as(3, () => third!.io.emit('news', text))
    world.heal()
    world.inject('bandwidth 1000000 3>1')
    while (first!.heard.length < 50) await world.sleep(10)

    const sockets = await world.as(1, () => first!.io.fetchSockets())
    expect(sockets.map(({ data }) => data)).toContain(3)
    expect(first!.heard).toEqual(texts)
    const lost = { pid: 3, reason: 'lost' }
    expect(first!.gaps.filter(({ pid }) => pid === 3)).toStrictEqual([lost, lost])
  })
})

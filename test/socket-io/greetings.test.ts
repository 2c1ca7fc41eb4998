/** How servers learn of each other between their heartbeats, and what that costs the others. */
import { createAdapter } from 'rx-cluster/socket.io'
import { type AsyncWorld, simulateAsync } from 'rx-cluster/testing'
import { noop } from 'rxjs'
import { Server } from 'socket.io'
import { describe, expect, it } from 'vitest'
import { flowOf } from '../../src/services/flow/flow.ts'
import { withBus } from '../services/flow/simulated-bus.ts'

const serve = (world: AsyncWorld, pid: number) =>
  world.as(pid, (node) => new Server({ adapter: createAdapter(node, { missed: noop }) }))
const countsOf = (servers: Server[]) => Promise.all(servers.map((io) => io.sockets.adapter.serverCount()))

describe.each(['mesh', 'bus', 'bus with a roster'])('on a %s', (fabric) => {
  /** Returns how many messages node 1 hears of an event, after which all servers must know each other. */
  async function heardOf(peers: number, event: (world: AsyncWorld, servers: Server[]) => unknown) {
    let count = 0
    await simulateAsync({ peers, connected: true }, async (world) => {
      const servers = Array.from({ length: peers - 1 }, (_, at) => serve(world, at + 1))
      await world.sleep(1_000)
      const before = world.node(1).stats().flow!.heard
      await event(world, servers)
      await world.sleep(1_500)
      expect(await countsOf(servers)).toEqual(servers.map(() => servers.length))
      count = world.node(1).stats().flow!.heard - before
    })
    return count
  }

  it('a new server costs another one the same in a larger cluster', async () => {
    if (fabric !== 'mesh') withBus({ hasRoster: fabric.endsWith('roster') })
    const join = (world: AsyncWorld, servers: Server[]) => servers.push(serve(world, servers.length + 1))
    expect(await heardOf(6, join)).toBe(await heardOf(3, join))
  })

  it('two servers meet again after a reset, and a third hears nothing of it', async () => {
    if (fabric !== 'mesh') withBus({ hasRoster: fabric.endsWith('roster') })
    expect(await heardOf(4, (world) => world.inject('reset 2-3'))).toBe(0)
  })

  it('two servers meet again after a loss that leaves their link up', async () => {
    if (fabric !== 'mesh') withBus({ hasRoster: fabric.endsWith('roster') })
    const lose = (world: AsyncWorld) => world.as(2, (node) => flowOf('test', node).mesh.settled(3, true))
    expect(await heardOf(4, lose)).toBe(0)
  })
})

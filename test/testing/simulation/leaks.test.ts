/** The setup of the tests checks every simulation for leaked counters. */
import { expect, it } from 'vitest'
import { findFlow } from '../../../src/services/flow/flow.ts'
import { type ClusterNode, synced, withSelf } from '../../../src/index.ts'
import { type World, simulate, simulateAsync } from '../../../src/testing.ts'

const OPTIONS = { peers: 2, connected: true }

function leak(world: World) {
  world.as(1, (node: ClusterNode) => synced(node).subscribe())
  world.run(100)
  findFlow(world.node(1))!.mesh.self.controlBytes += 7
}

it('a leaked counter fails a simulation, and an async one', async () => {
  const message = 'node 1, control bytes for 1: 7'
  expect(() => simulate(OPTIONS, leak)).toThrow(message)
  await expect(simulateAsync(OPTIONS, async (world) => leak(world))).rejects.toThrow(message)
})

it('a node sends itself more than bufBytes over time', () => {
  let received = 0
  simulate({ ...OPTIONS, limits: { bufBytes: 100_000 } }, (world) => {
    world.as(1, (node) => node.inbox.subscribe(() => received++))
    for (let sent = 0; sent < 30; sent++) {
      world.as(1, (node) => withSelf(node).outbox.next({ pid: 1, msg: 'x'.repeat(10_000) }))
      world.run(1)
    }
  })
  expect(received).toBe(30)
})

/** A long simulation does not keep the nodes of processes that have ended. */
import { setImmediate } from 'node:timers/promises'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { expect, it } from 'vitest'
import { type ClusterNode, synced } from '../../../src/index.ts'
import { simulate } from '../../../src/testing.ts'

it('a node can be collected once its process has been restarted', async () => {
  setFlagsFromString('--expose-gc')
  const nodes: WeakRef<ClusterNode>[] = []
  const protocol = (node: ClusterNode) => {
    nodes.push(new WeakRef(node))
    return synced(node)
  }
  const world = simulate({ peers: 2, protocol }, (world) => {
    for (let restarts = 0; restarts < 20; restarts++) {
      world.inject('crash 2; restart 2')
      world.run(60_000)
    }
    return world
  })
  await setImmediate()
  runInNewContext('gc')()
  expect(nodes.filter((one) => one.deref() !== undefined).length).toBeLessThan(5)
  expect(world.alive(2)).toBe(true)
})

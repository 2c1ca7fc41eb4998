/** What a node says when an envelope in flight times out. */
import { expect, it } from 'vitest'
import type { SimWorld } from '../../src/testing/simulation/sim-world.ts'
import { simulate } from '../../src/testing.ts'

it('the warning names the peer and its link, and not ttlMs', () => {
  const warnings: string[] = []
  simulate({ peers: 2, connected: true, limits: { peerTimeoutMs: 15_000 } }, (world) => {
    const { cluster } = world as SimWorld
    cluster.warningsOf = () => ({ warn: (text) => void warnings.push(text) })
    world.crash(1)
    world.restart(1)
    world.run(2_000)
    world.inject('cut 1-2')
    world.node(1).outbox.next({ pid: 2, msg: 'hello' })
    world.run(20_000)
  })
  const warning = warnings.find((text) => text.includes('(peer-timeout)'))
  expect(warning).toMatch(/waited too long for node 2, and .*link/)
  expect(warning).not.toContain('ttlMs')
})

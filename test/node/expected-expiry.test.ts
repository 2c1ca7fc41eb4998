import { expect, it, vi } from 'vitest'
import { World } from './world.ts'

it.each([
  ['small', 'late'],
  ['large', Array.from({ length: 10_000 }, (_, index) => index)],
  ['binary', new Uint8Array(100_000)],
])('only the expiry of a %s envelope with a short ttlMs of its own is expected', (_, msg) => {
  const world = new World()
  const { warn } = Object.assign(world.environment, { warn: vi.fn() })
  const node = world.open(1, [1, 2], { ttlMs: 5_000 })
  node.outbox.next({ pid: 2, msg, ttlMs: 100 })
  world.run(3_000)
  expect(node.stats().dead).toBe(1)
  expect(warn).not.toHaveBeenCalled()

  node.outbox.next({ pid: 2, msg })
  world.run(8_000)
  expect(node.stats().dead).toBe(2)
  expect(warn).toHaveBeenCalledExactlyOnceWith(expect.stringContaining('dead letter (expired): an envelope waited for node 2 for longer than ttlMs'))
  world.end()
})

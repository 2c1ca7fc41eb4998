import { expect, it, vi } from 'vitest'
import { onOneNode } from '../../src/services/flow/presence/on-one-node.ts'
import { World } from './world.ts'

it('a close that has waited a second names the job that ignores its signal', () => {
  const world = new World()
  const warn = vi.fn()
  Object.assign(world.environment, { warn })
  const node = world.open(1, [1])
  onOneNode(node, 'report', () => new Promise(() => undefined)).subscribe()
  world.run(10_000)
  void node.close()
  world.run(1_000)
  expect(warn.mock.calls.flat()).toEqual([expect.stringMatching(/for the job "report" to end$/)])
})

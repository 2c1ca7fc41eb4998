/** The end of a run whose nodes may take longer to close than the simulation waits. */
import { expect, it } from 'vitest'
import { simulate } from '../../../src/testing.ts'

it.each([5_000, 19_999, 20_000, 25_000, 2 ** 31 - 1])(
  'simulate passes with an envelope for a dead peer and a closeTimeoutMs of %i',
  (closeTimeoutMs) => {
    const run = () =>
      simulate({ peers: 2, connected: true, limits: { closeTimeoutMs } }, (world) => {
        world.crash(2)
        world.run(10)
        world.as(1, (node) => node.outbox.next({ pid: 2, msg: 'a' }))
        world.run(10)
      })
    expect(run).not.toThrow()
  },
)

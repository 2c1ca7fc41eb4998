/** The end of a run whose nodes may take longer to close than the simulation waits. */
import { expect, it } from 'vitest'
import { simulate } from '../../../src/testing.ts'

it.each([
  [5_000, 1],
  [19_999, 1],
  [20_000, 1],
  [25_000, 1],
  [2 ** 31 - 1, 1],
  [19_000, 0.9],
  [25_000, 2],
])(
  'simulate passes with an envelope for a dead peer, closeTimeoutMs %i and clock rate %d',
  (closeTimeoutMs, rate) => {
    const run = () =>
      simulate({ peers: 2, connected: true, limits: { closeTimeoutMs } }, (world) => {
        world.inject({ type: 'skew', pid: 1, rate, offsetMs: 0 })
        world.crash(2)
        world.run(10)
        world.as(1, (node) => node.outbox.next({ pid: 2, msg: 'a' }))
        world.run(10)
      })
    expect(run).not.toThrow()
  },
)

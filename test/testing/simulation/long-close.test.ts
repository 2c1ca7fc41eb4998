/** The end of a run whose nodes may take longer to close than the simulation waits. */
import { expect, it, onTestFinished, vi } from 'vitest'
import { simulate } from '../../../src/testing.ts'
import { DeliveryCheck } from '../../../src/testing/simulation/checks/delivery-check.ts'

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

it.each([
  ['crash', 5_000],
  ['crash', 60_000],
  ['pause', 5_000],
  ['pause', 60_000],
] as const)('simulate passes after a %s during a close with a closeTimeoutMs of %i', (type, ms) => {
  // The fault comes after the test's body on purpose, while the nodes close.
  const strict = { allow: ['the run ended too early', 'no time passed'] }
  const network = [{ atMs: 1_000, fault: { type, pid: 1 } }]
  const run = () =>
    simulate({ peers: 2, connected: true, limits: { closeTimeoutMs: ms }, network, strict }, (world) => {
      world.crash(2)
      world.as(1, (node) => node.outbox.next({ pid: 2, msg: 'a' }))
    })
  expect(run).not.toThrow()
})

it('simulate still fails if a closed node has lost an envelope without a dead letter', () => {
  const lost = vi.spyOn(DeliveryCheck.prototype, 'unaccounted').mockReturnValue([[2, 1]])
  onTestFinished(() => lost.mockRestore())
  expect(() => simulate({ peers: 2 }, () => undefined)).toThrow('nothing unaccounted')
})

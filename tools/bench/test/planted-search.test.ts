/** Which failures `bench -- planted` counts. */
import { expect, it } from 'vitest'
import { firstOfBug, withDefaultOptions } from '../simulation/planted-search.js'

const FAILURES = [
  { seed: 3, bugOnly: false },
  { seed: 7, bugOnly: true },
]

it.each([
  [7, 7],
  [6, undefined],
])(
  'a search of %i seeds reports one that also fails without the bug, and finds %s',
  async (count, expected) => {
    const reported: number[] = []
    const skipped = (seed: number) => reported.push(seed)
    const found = await firstOfBug({ seeds: count, skipped }, ({ firstSeed, seeds }) =>
      FAILURES.find(({ seed }) => seed >= firstSeed && seed < firstSeed + seeds),
    )
    expect([reported, found?.seed]).toEqual([[3], expected])
  },
)

it('a search with default options keeps the workload and the limits of a scenario', () => {
  const kept = { peers: 3, faults: { everyMs: 50 }, staysDown: 1, maxDown: 1 }
  expect(withDefaultOptions({ ...kept, envelopeFaults: true, timingFaults: true, recoveryFaults: true })).toEqual(kept)
})

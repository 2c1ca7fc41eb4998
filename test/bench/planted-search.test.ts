/** Which failures `bench -- planted` counts. */
import { expect, it } from 'vitest'
import { firstOfBug } from '../../bench/simulation/planted-search.js'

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

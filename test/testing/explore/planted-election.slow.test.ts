/** Planted bugs of the election: `explore` finds, shrinks and replays each one. */
// @module-tag simulation
import { BUGS, plantedScenario } from '../../scenarios/planted/planted.ts'
import { describe, expect, it } from 'vitest'
import { explore } from '../../../src/testing/explore/explore.ts'
import { expectFound } from './expect-found.ts'

/** Every other one, without one that takes half a minute: `npm run -s bench -- planted` has all. */
const FOUND_SOON = BUGS.election.filter(
  (bug, at) => at % 2 === 0 && bug !== 'a promise forgotten at restart',
)

describe('election', () => {
  it('without a bug, every check holds under 40 seeds', async () => {
    const { failure, seeds, faults } = await explore({
      scenario: plantedScenario('election'),
      seeds: 40,
      progress: false,
      throwOnFailure: false,
    })
    expect(failure?.toString()).toBeUndefined()
    expect(seeds).toBe(40)
    expect(faults / seeds).toBeGreaterThan(5)
  })

  it.each(FOUND_SOON)('%s', async (bug) => {
    await expectFound('election', bug)
  })
})

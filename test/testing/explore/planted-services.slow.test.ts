/** Planted bugs of the async services. `npm run -s bench -- planted` searches from more seeds. */
// @module-tag simulation
import { describe, expect, it } from 'vitest'
import { explore, renderPlan, replayAsync } from '../../../src/testing.ts'
import { SERVICES } from '../../scenarios/planted/services.ts'

const SHRINK = { runs: 25, seeds: 2, small: 5 }

/** Where the search begins, so that rare ones are found soon. Others begin with seed 1. */
const FIRST_SEEDS: Readonly<Record<string, number>> = {
  'a lost wake-up': 100,
  'a timeout taken for a refusal': 50,
  'a stale fill': 180,
  'an invalidation forgotten at restart': 35,
  'a lease without fencing': 430,
}

describe.each(Object.entries(SERVICES))('%s', (_, { bugs, scenarioOf }) => {
  it('passes without a bug', async () => {
    const { failure, coverage } = await explore({ scenario: scenarioOf(), seeds: 25, progress: false, throwOnFailure: false })
    expect(failure?.toString()).toBeUndefined()
    expect(Object.keys(coverage).filter((key) => key.endsWith(' lost')).length).toBeGreaterThan(3)
  })

  it.each(bugs)('%s is found, and its line passes without it', async (bug) => {
    const scenario = scenarioOf(bug)
    const search = { firstSeed: FIRST_SEEDS[bug], seeds: 200, shrink: SHRINK, progress: false } as const
    const { failure } = await explore({ scenario, throwOnFailure: false, ...search })
    const line = renderPlan(failure!.plan)
    await expect(replayAsync(line, scenario)).rejects.toMatchObject({ violation: failure!.violation })
    await replayAsync(line, scenarioOf())
  })
})

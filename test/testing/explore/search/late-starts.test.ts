/** How the coverage of a search counts nodes that start late. */
import { expect, it } from 'vitest'
import { type Scenario, explore } from '../../../../src/testing.ts'
import { idle } from '../idle-runs.ts'

async function restartsWith(faults: Scenario['faults']) {
  const { coverage } = await explore({ scenario: { ...idle, faults, strict: false }, seeds: 20, progress() {} })
  return coverage['restart']
}

it('explore does not count a `late-start` as a restart', async () => {
  expect(await restartsWith({ kinds: ['late-start'] })).toBe(0)
})

it('explore counts the restart of a node that has started late', async () => {
  expect(await restartsWith({ kinds: ['late-start', 'crash'] })).toBeGreaterThan(0)
})

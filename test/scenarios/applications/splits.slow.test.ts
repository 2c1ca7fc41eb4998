/** Caches beside splits; `npm run applications -- --only waits` searches hundreds of such runs. */
// @module-tag simulation
import { expect, it } from 'vitest'
import { DRAWS } from './plan.js'
import { runPlan } from './run-plan.js'

it.each([
  [5, 'restarts during two splits of the mesh'],
  [49, 'restarts during a split of the mesh'],
  [35, 'links of a bus that flap in one direction'],
  [67, 'an outage of the bus, and then a split'],
  [23, 'a one-way cut between nodes of createNode'],
])('the caches of seed %i match their database after %s', async (seed) => {
  const { history, symptoms } = await runPlan(DRAWS.waits(seed))
  const { comparisons } = history as unknown as { comparisons: unknown[] }
  expect([...symptoms.keys()]).toEqual([])
  expect(comparisons.length).toBeGreaterThanOrEqual(4)
})

/** The random applications that have shown a fault. */
// @module-tag simulation
import { expect, it } from 'vitest'
import { drawPlan, withProcessFaults } from './plan.js'
import { runPlan } from './run-plan.js'

// In seeds 168 to 311, an outage ends when only one side has lost the other.
it.each([2, 168, 178, 234, 311])('the application of seed %i breaks no promise', async (seed) => {
  expect([...(await runPlan(drawPlan(seed))).symptoms.keys()]).toEqual([])
})

it.each([65, 69, 70])(
  'a leader hands over at once while a restarted replica first answers it, in run %i',
  async (seed) => {
    expect([
      ...(await runPlan({ ...withProcessFaults(drawPlan(70)), seed })).symptoms.keys(),
    ]).toEqual([])
  },
)

it('a request that waits for its retry at a close ends with its node', async () => {
  expect([...(await runPlan(withProcessFaults(drawPlan(418)))).symptoms.keys()]).toEqual([])
})

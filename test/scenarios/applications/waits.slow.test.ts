/** Runs of `whenPublished` with faults; `npm run applications -- --only waits` searches hundreds. */
// @module-tag simulation
import { expect, it } from 'vitest'
import { drawWaitsPlan } from './plan.js'
import { runPlan } from './run-plan.js'

it.each([
  [37, 'members in an outage of the bus'],
  [120, 'nodes of createNode in an outage of the bus'],
  [96, 'a crash on a bus'],
  [81, 'first messages during a long turn of their listener'],
  [268, 'a deploy, and the first messages of a member beside a paused listener'],
  [36, 'a partition on the mesh'],
])('the waits of seed %i can be trusted: %s', async (seed) => {
  const { history, symptoms } = await runPlan(drawWaitsPlan(seed))
  const { waits } = history as unknown as { waits: { isTrue: boolean }[] }
  expect([...symptoms.keys()]).toEqual([])
  expect(waits.filter(({ isTrue }) => isTrue).length).toBeGreaterThan(50)
})

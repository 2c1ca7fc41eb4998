/** A few random applications; `npm run applications` searches hundreds. */
// @module-tag simulation
import { expect, it } from 'vitest'
import { drawPlan } from './plan.js'
import { runPlan } from './run-plan.js'

it.each([11, 16])('the application of seed %i breaks no promise', { tags: 'slow' }, async (seed) => {
  const { history, symptoms } = await runPlan(drawPlan(seed))
  expect([...symptoms.keys()]).toEqual([])
  expect(history.calls.length).toBeGreaterThan(10)
})

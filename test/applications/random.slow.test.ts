/** More random applications, and a planted fault for each of their checks. */
import { expect, it } from 'vitest'
import { CHECKS } from '../scenarios/applications/judges.js'
import { drawPlan } from '../scenarios/applications/plan.js'
import { EVERYTHING, LASTING, PLANS, PLANTED } from '../scenarios/applications/planted.js'
import { runPlan } from '../scenarios/applications/run-plan.js'

/** In seeds 168 to 311, an outage ends when only one side has lost the other. */
const SEEDS = [2, 168, 178, 234, 311, ...Array.from({ length: 40 }, (_, index) => 21 + index)]

it.each(SEEDS)('the application of seed %i breaks no promise', async (seed) => {
  expect([...(await runPlan(drawPlan(seed))).symptoms.keys()]).toEqual([])
})

it('the plan for the planted faults passes without one', async () => {
  expect([...(await runPlan(EVERYTHING)).symptoms.keys()]).toEqual([])
})

it.each(Object.entries(PLANS))('the plan for the check %s passes without a fault', async (_, plan) => {
  expect([...(await runPlan(plan)).symptoms.keys()]).toEqual([])
})

it.each(Object.keys(CHECKS))('the check %s finds its planted fault', async (check) => {
  const plan = PLANS[check as keyof typeof PLANS] ?? EVERYTHING
  const { symptoms } = await runPlan(plan, PLANTED[check as keyof typeof PLANTED])
  expect([...symptoms.keys()]).toContainEqual(expect.stringMatching(`^${check}: `))
})

it.each(LASTING as [string, never, never][])('the search reports %s', async (symptom, plan, plant) => {
  expect([...(await runPlan(plan, plant)).symptoms.keys()]).toContain(symptom)
})

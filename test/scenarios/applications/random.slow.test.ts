/** Arbitrary random applications, and a planted fault for each of their checks. */
// @module-tag simulation
import { expect, it, vi } from 'vitest'
import { renderFault } from '../../../src/testing.ts'
import { SimWorld } from '../../../src/testing/simulation/sim-world.ts'
import { CHECKS } from './judges.js'
import { drawPlan, withProcessFaults } from './plan.js'
import { EVERYTHING, LASTING, PLANS, PLANTED } from './planted.js'
import { runPlan } from './run-plan.js'

const SEEDS = Array.from({ length: 40 }, (_, index) => 21 + index)

it.each(SEEDS)('the application of seed %i breaks no promise', async (seed) => {
  expect([...(await runPlan(drawPlan(seed))).symptoms.keys()]).toEqual([])
})

it.each([1, 3, 4, 5, 6, 7])('the application of seed %i breaks no promise under process faults', async (seed) => {
  expect([...(await runPlan(withProcessFaults(drawPlan(seed)))).symptoms.keys()]).toEqual([])
})

it('the process faults of a plan reach its run', async () => {
  const lateLinks = [{ link: '1-2', ms: 300 }]
  const events = [
    { kind: 'crash', losing: [3] },
    { kind: 'pause', isInboxFirst: true },
    { kind: 'partition', lateLinks },
  ].map((event) => ({ ...event, pid: 1, afterMs: 100, ms: 500 }))
  const inject = vi.spyOn(SimWorld.prototype, 'inject')
  await runPlan({ ...EVERYTHING, lateLinks, events })
  const faults = inject.mock.calls.map(([fault]) => (typeof fault === 'string' ? fault : renderFault(fault)))
  inject.mockRestore()
  expect(faults.join('; ')).toBe(
    'cut 1-2; restore 1-2; crash 1 losing 3; restart 1; pause 1; resume 1 inbox-first; ' +
      'partition 1|2,3; heal; cut 1-2; restore 1-2',
  )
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

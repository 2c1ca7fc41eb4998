/** One failing seed for each published error. `bench -- planted --only published` searches for them. */
import { expect, it } from 'vitest'
import type { Scenario } from '../../../src/testing.ts'
import { PUBLISHED_ERRORS } from '../../scenarios/published/published.ts'
import { targetedRun } from './targeting/targeted-runs.ts'
import { runPlan } from './run-plan.ts'

it.each<[keyof typeof PUBLISHED_ERRORS, number, string]>([
  ['BookKeeper loses a confirmed entry', 41, 'no lost entry'],
  ['CRAQ deletes a version too early', 90, 'fresh reads'],
  ['Chord loses its ring', 5, 'one ring'],
  ['EPaxos keeps one ballot', 373, 'one value per instance'],
  ['Raft allows rival changes of members', 100, 'one entry per index'],
  ['Raft votes within a lease', 10_280, 'one lease at a time'],
  ['VR forgets a view change', 23, 'one order'],
  ['a diskless register forgets a write', 111, 'fresh reads'],
])(
  '%s in seed %i, whose plan passes once it is corrected',
  { tags: 'slow' },
  (error, seed, check) => {
    const scenarioOf = PUBLISHED_ERRORS[error]
    const { plan, violation } = targetedRun(scenarioOf('published') as Scenario, seed)
    expect(violation?.check).toBe(check)
    expect(runPlan(scenarioOf('corrected') as Scenario, plan).violation).toBeUndefined()
  },
)

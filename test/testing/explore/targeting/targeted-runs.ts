/** Runs with the faults that the search aims. */
import { generatePlan } from '../../../../src/testing/explore/run/generate-plan.ts'
import { runPlan } from '../run-plan.ts'
import { type Scenario } from '../../../../src/testing.ts'

export const aimed = (scenario: Scenario, seed: number) =>
  runPlan(scenario, generatePlan(scenario, seed), { aims: [], keepTrace: true })
export const seeds = (count: number) => Array.from({ length: count }, (_, index) => index + 1)

/** Runs with targeted fault injection. */
import { generatePlan } from '../../../../src/testing/explore/run/generate-plan.ts'
import { runPlan } from '../run-plan.ts'
import { type Scenario } from '../../../../src/testing.ts'

export const targetedRun = (scenario: Scenario, seed: number) =>
  runPlan(scenario, generatePlan(scenario, seed), { targetedFaults: [], keepTrace: true })
export const seeds = (count: number) => Array.from({ length: count }, (_, index) => index + 1)

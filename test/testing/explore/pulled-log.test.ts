/** `recoveryFaults` finds the error of a log whose followers pull, and whose leader is appointed. */
import { expect, it } from 'vitest'
import { type Scenario, explore } from '../../../src/testing.ts'
import { recoveryStyleOf } from '../../../src/testing/explore/targeting/recovery-style.ts'
import { kafka } from '../../scenarios/published/kafka.ts'
import { runPlan } from './run-plan.ts'

it("finds Kafka's KIP-279, in a plan that its correction passes", { tags: 'slow' }, async () => {
  const scenario = kafka('published') as Scenario
  const options = { firstSeed: 20, seeds: 200, shrink: false, progress: false } as const
  const { failure } = await explore({ scenario, throwOnFailure: false, ...options })
  expect(failure?.violation.check).toBe('one entry per index')
  expect(recoveryStyleOf(scenario, failure!.seed)).toBe('successors')
  expect(runPlan(kafka('corrected') as Scenario, failure!.plan).violation).toBeUndefined()
})

/** More seeds: `npm run -s bench -- explore --scenario flow --seeds 2000`. */
import { expect, it } from 'vitest'
import { explore } from '../../src/testing.ts'
import { flowScenario } from '../scenarios/flow/flow-scenario.ts'

it('streams, services, topics and presence hold under faults, beside a store', async () => {
  const found = await explore({ scenario: flowScenario, seeds: 15, shrink: false, progress: false })
  expect([found.failure?.violation, found.seeds]).toEqual([undefined, 15])
})

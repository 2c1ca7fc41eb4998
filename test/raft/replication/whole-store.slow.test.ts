/** A store under ten seeds. More: `npm run -s bench -- explore --scenario store --seeds 10000`. */
import { expect, it } from 'vitest'
import { explore } from '../../../src/testing.ts'
import { wholeStoreScenario } from '../../scenarios/whole-store-scenario.ts'

it('answers, watches, leases and locks of all clients fit together', async () => {
  const { failure, seeds } = await explore({
    scenario: wholeStoreScenario,
    seeds: 10,
    progress: false,
  })
  if (failure !== undefined) throw new Error(`${failure}`)
  expect(seeds).toBe(10)
})

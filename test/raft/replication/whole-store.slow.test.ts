/** A store under ten seeds. More: `npm run -s bench -- explore --scenario store --seeds 10000`. */
import { expect, it } from 'vitest'
import { explore } from '../../../src/testing.ts'
import { wholeStoreScenario } from '../../scenarios/whole-store-scenario.ts'

/** A run blocks its thread, so no timer could end it. `explore` names one that has taken 20 s. */
function failIfStuck(line: string): void {
  if (/seed \d+ has run for/.test(line)) throw new Error(line)
}

it('answers, watches, leases and locks of all clients fit together', { timeout: 0 }, async () => {
  const { failure, seeds } = await explore({
    scenario: wholeStoreScenario,
    seeds: 10,
    progress: failIfStuck,
  })
  if (failure !== undefined) throw new Error(`${failure}`)
  expect(seeds).toBe(10)
})

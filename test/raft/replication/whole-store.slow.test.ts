/** A store under ten seeds. More: `npm run -s bench -- explore --scenario store --seeds 10000`. */
// @module-tag simulation
import { writeSync } from 'node:fs'
import { expect, it } from 'vitest'
import { explore } from '../../../src/testing.ts'
import { wholeStoreScenario } from '../../scenarios/whole-store-scenario.ts'

/** A run blocks its thread, so the runner's console would hold this line back. */
function showLongRun(line: string): void {
  if (/seed \d+ has run for/.test(line)) writeSync(2, `${line}\n`)
}

it('answers, watches, leases and locks of all clients fit together', async () => {
  const { failure, seeds } = await explore({
    scenario: wholeStoreScenario,
    seeds: 10,
    progress: showLongRun,
    throwOnFailure: false,
  })
  if (failure !== undefined) throw new Error(`${failure}`)
  expect(seeds).toBe(10)
})

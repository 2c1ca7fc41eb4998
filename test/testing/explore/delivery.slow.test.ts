/**
 * The promises of docs/protocols/node.md under some seeds. More:
 * `npm run -s bench -- explore --scenario delivery --seeds 10000`.
 */
// @module-tag simulation
import { expect, it } from 'vitest'
import { deliveryScenario } from '../../scenarios/delivery/delivery-scenario.ts'
import { explore } from '../../../src/testing.ts'

it(
  'every envelope arrives once, or is a dead letter with a true outcome',
  async () => {
    const { failure, seeds } = await explore({
      scenario: deliveryScenario,
      seeds: 25,
      progress: false,
      throwOnFailure: false,
    })
    if (failure !== undefined) throw new Error(`${failure}`)
    expect(seeds).toBe(25)
  },
)

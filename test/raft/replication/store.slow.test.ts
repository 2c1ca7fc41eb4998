/**
 * A replicated map under 30 seeds, and 15 of three more kinds. More:
 * `SEEDS=10000 npx vitest run test/raft/replication/store.slow`.
 */
// @module-tag simulation
import { describe, expect, it } from 'vitest'
import { explore } from '../../../src/testing.ts'
import {
  copiesScenario,
  leasesScenario,
  membersScenario,
  mistakesScenario,
  storeScenario,
} from '../../scenarios/store-scenario.ts'

const SEEDS = Number(process.env['SEEDS'] ?? 16)

describe('a replicated map is linearizable and recovers', () => {
  it.each([
    ['where disks forget, and are replaced', storeScenario, SEEDS],
    ['where members are removed and added', membersScenario, SEEDS / 2],
    ['where a disk is replaced by an old copy', copiesScenario, SEEDS / 2],
    ['where the operator makes mistakes', mistakesScenario, SEEDS / 2],
    ['where clocks differ, and reads trust a lease', leasesScenario, SEEDS / 2],
  ])('%s', async (_, scenario, count) => {
    const { failure, seeds } = await explore({ scenario, seeds: count, progress: false, throwOnFailure: false })
    if (failure !== undefined) throw new Error(`${failure}`)
    expect(seeds).toBe(count)
  })
})

/** More seeds: `STORE_SEEDS=2000 npx vitest run test/raft/store/model`; `STORE_SEED` is the first one. */
// @module-tag simulation
import fc from 'fast-check'
import { it } from 'vitest'
import { plans } from './plan.ts'
import { runPlan } from './model-run.ts'

const { STORE_SEEDS = '15', STORE_SEED = '1' } = process.env
const seeds = Array.from({ length: Number(STORE_SEEDS) }, (_, at) => Number(STORE_SEED) + at)

/** They have found bugs in the use of a small disk, and in changes of the members. */
const REGRESSIONS = process.env['STORE_SEED'] ? [] : [316, 398, 733, 769]

it.each([...seeds, ...REGRESSIONS])('a store behaves like a map, with seed %i', (seed) => {
  const options = { seed, numRuns: 1, unbiased: true, interruptAfterTimeLimit: 40_000 }
  fc.assert(fc.property(plans, runPlan), options)
})

/** A short search, and the fields of a short scenario. */
import { type Scenario, explore } from '../../../src/testing.ts'

export const search = (scenario: Scenario, seeds = 10) =>
  explore({ scenario, seeds, shrink: { runs: 60, small: 20, seeds: 3 }, progress: false, throwOnFailure: false })
export const SMALL = { peers: 2, untilMs: 900, faults: false } as const
export const ASYNC = { ...SMALL, async: true } as const

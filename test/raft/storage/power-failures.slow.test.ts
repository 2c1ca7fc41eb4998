/** Logs whose machine loses power at random moments. */
// @module-tag simulation
import { it } from 'vitest'
import { logStorage } from '../../../src/raft/storage/log-storage.ts'
import { powerRun } from './power-run.ts'

const SEEDS = 150

it(`a log has everything that was acknowledged, under ${SEEDS} seeds`, () => {
  for (let seed = 1; seed <= SEEDS; seed++) powerRun(logStorage, seed)
})

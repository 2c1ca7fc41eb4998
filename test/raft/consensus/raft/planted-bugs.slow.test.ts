/** Every planted bug is found by random runs. */
import { FIRST_SEEDS, PLANTED_BUGS, plantedCore } from './planted-bugs.ts'
import { describe, expect, it } from 'vitest'
import { randomRun } from './random-run.ts'
import { tempFolder } from '../../../../harness/temp-folder.js'

const SEEDS_MAX = 2_500
const folder = tempFolder()

describe('random runs find', () => {
  it.each(Object.keys(PLANTED_BUGS))('%s', { timeout: 600_000 }, async (bug) => {
    const core = await plantedCore(bug, folder)
    let violation: unknown
    const first = FIRST_SEEDS[bug] ?? 1
    for (let tried = 0; tried < SEEDS_MAX && violation === undefined; tried++) {
      const seed = 1 + ((first - 1 + tried) % SEEDS_MAX)
      try {
        randomRun(core, seed)
      } catch (error) {
        violation = error
      }
    }
    expect(String(violation)).toMatch(/\(seed \d+, at \d+ ms\)/)
  })
})

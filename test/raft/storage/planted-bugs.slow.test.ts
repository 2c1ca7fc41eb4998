/** Every planted bug of the storage is found by power failures. */
// @module-tag simulation
import { PLANTED_BUGS } from './planted-bugs.ts'
import { editedCopy } from '../consensus/edited-copy.ts'
import { afterAll, describe, expect, it } from 'vitest'
import { mkdtempSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import type { logStorage } from '../../../src/raft/storage/log-storage.ts'
import { powerRun } from './power-run.ts'
import { tmpdir } from 'node:os'

const SEEDS_MAX = 2_000

/** Where the search begins, so that rare ones are found soon. Others begin with seed 1. */
const FIRST_SEEDS: Readonly<Record<string, number>> = {
  'a checksum that does not cover the whole head': 819,
  'damage forgotten once its proof is overwritten': 1_152,
  'a last record that stays in the page cache': 74,
  'a segment used again before its new name is durable': 385,
}

const folder = mkdtempSync(join(tmpdir(), 'planted-bugs-'))
afterAll(() => rmSync(folder, { recursive: true }))

describe('power failures find', () => {
  it.each(Object.entries(PLANTED_BUGS))('%s', async (bug, edits) => {
    const load = editedCopy(bug, edits, ['raft'], folder)
    const module = (await load('raft/storage/log-storage')) as { logStorage: typeof logStorage }
    let violation: unknown
    const first = FIRST_SEEDS[bug] ?? 1
    for (let tried = 0; tried < SEEDS_MAX && violation === undefined; tried++) {
      try {
        powerRun(module.logStorage, 1 + ((first - 1 + tried) % SEEDS_MAX))
      } catch (error) {
        violation = error
      }
    }
    expect(String(violation)).toMatch(/\(seed \d+\)/)
  })
})

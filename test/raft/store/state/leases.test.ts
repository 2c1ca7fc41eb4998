/** Random runs of leases, which find the planted bugs. */
import { describe, expect, it } from 'vitest'
import { PLANTED_BUGS } from './planted-bugs.ts'
import { StoreState } from '../../../../src/raft/store/state/store-state.ts'
import { editedCopy } from '../../consensus/edited-copy.ts'
import { leaseRun } from './lease-run.ts'
import { tempFolder } from '../../../../tools/harness/temp-folder.js'

const SEEDS = 200
const folder = tempFolder()

function runAll(createState: () => StoreState): void {
  for (let seed = 1; seed <= SEEDS; seed++) leaseRun(createState(), seed)
}

describe('no lease ends while its holder relies on it', () => {
  it('in random runs', () => {
    expect(() => runAll(() => new StoreState())).not.toThrow()
  })

  it.each(Object.entries(PLANTED_BUGS))('but for %s', { tags: 'slow' }, async (bug, edits) => {
    const load = editedCopy(bug, edits, ['raft'], folder)
    const copy = (await load('raft/store/state/store-state')) as { StoreState: typeof StoreState }
    expect(() => runAll(() => new copy.StoreState())).toThrow('its holder relies on it')
  })
})

/** Every planted bug is found by random runs, or by a read behind an outdated leader. */
// @module-tag simulation
import { FIRST_SEEDS, PLANTED_BUGS, plantedCore } from './planted-bugs.ts'
import { describe, expect, it } from 'vitest'
import { beforeFirstCommit, inJointChange, twoOfFive, withLearner, withRemovedLeader } from './outdated-leaders.ts'
import { randomRun } from './random-run.ts'
import { tempFolder } from '../../../../tools/harness/temp-folder.js'

const SEEDS_MAX = 2_500
const folder = tempFolder()

describe('random runs find', () => {
  it.each(Object.keys(PLANTED_BUGS))('%s', async (bug) => {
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

describe('a stale read shows', () => {
  it.each([
    ['a read of a follower before the leader has committed an entry', beforeFirstCommit],
    ['a read that two of five voters confirm', twoOfFive],
    ['a read that a learner confirms', withLearner],
    ['a read that only the new voters of a joint change confirm', inJointChange],
    ['a read that a removed leader confirms', withRemovedLeader],
  ])('%s', async (bug, reach) => {
    const { group, reader } = reach(await plantedCore(bug, folder))
    group.read(reader)
    expect(() => group.run(100)).toThrow(/reads at index \d+, although entry \d+ was already committed/)
  })
})

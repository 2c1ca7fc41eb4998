/** Progress while faults last. More seeds: `SEEDS=2000 npx vitest run test/raft/store/lasting-faults`. */
// @module-tag simulation
import { expect, it } from 'vitest'
import { lastingFaults } from '../../scenarios/lasting-faults.ts'

const SEEDS = Number(process.env['SEEDS'] ?? 8)

it.each(Array.from({ length: SEEDS }, (_, at) => at + 1))(
  'a majority that can work does, with seed %i',
  (seed) => {
    const { story, problems } = lastingFaults(seed)
    expect(problems, story.join('; ')).toEqual([])
  },
)

it.each([
  ['its only disk is slow', 26, /^1 members.*slow leader/],
  ['it needs the slow disk of its leader', 88, /^3 members.*dead follower.*slow leader/],
  ['two of five fall silent', 101, /^5 members.*frozen leader.*frozen follower/],
  ['its leader is deployed beside a slow follower', 1_719, /slow follower.*deploy leader/],
  ['a handover fails', 74, /handover follower/],
])('a group works although %s', (_, seed, faults) => {
  const { story, problems } = lastingFaults(seed)
  expect([story.join('; '), problems]).toEqual([expect.stringMatching(faults), []])
})

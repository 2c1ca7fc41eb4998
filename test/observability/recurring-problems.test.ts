/** What a deploy does to links and leaders is not reported as a recurring problem. */
import { expect, it } from 'vitest'
import { tallyProblems } from '../problems/worded.ts'
import { metricsText } from '../../src/index.ts'
import { simulate } from '../../src/testing.ts'

it('a link counts as lost when its peer crashes, and not when it closes', () => {
  simulate({ peers: 3, connected: true }, (world) => {
    world.as(2, (node) => void node.close())
    world.crash(3)
    world.run(2_000)
    const metrics = world.as(1, (node) => metricsText(node))
    const lost = [...metrics.matchAll(/links_lost_total\{.*peer="(\d)"\} ([1-9])/g)]
    expect(lost.map(([, peer, count]) => `${peer}: ${count}`)).toEqual(['3: 1'])
  })
})

it.each([
  [1, 3],
  [3, 3],
  [5, 5],
])('a group of %i voters may change its leader %i times', (voters, changes) => {
  const problemsAfter = (total: number) => {
    const tally = { type: 'leader-changed', name: 's', total, episode: [total, 60_000, 0] } as const
    return tallyProblems([{ pid: 1, tallies: [tally], voters: new Map([['s', voters]]) }])
  }
  expect(problemsAfter(changes)).toEqual([])
  expect(problemsAfter(changes + 1)).toMatchObject([{ type: 'leader-changed', about: 's' }])
})

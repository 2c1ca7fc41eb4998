/** What a node counts, and how occurrences form episodes. */
import { expect, it } from 'vitest'
import { seededRandom } from '../../../../src/common/base/seeded-random.ts'
import type { NodeEvent } from '../../../../src/common/model/node-event.ts'
import { Tallies, type TallyType } from '../../../../src/common/ports/facilities/tallies.ts'

const GAP_MS = 120_000

function counting() {
  const clock = { nowMs: 0 }
  const tallies = new Tallies(() => clock.nowMs)
  const totals = (wanted: TallyType) =>
    Object.fromEntries(tallies.report().flatMap(({ type, name, total }) => (type === wanted ? [[name, total]] : [])))
  return { clock, tallies, totals }
}

it('an episode holds all occurrences since the last pause of two minutes', () => {
  const { clock, tallies } = counting()
  const random = seededRandom(1)
  const pause = () => [0, 7, GAP_MS / 2, GAP_MS - 1, GAP_MS - 1, GAP_MS][Math.floor(random() * 6)]!
  let times: number[] = []
  for (let total = 1; total <= 100; total++) {
    tallies.add('job-failed', 'a')
    times.push(clock.nowMs)
    const pauseMs = pause()
    clock.nowMs += pauseMs
    if (pauseMs === GAP_MS) times = []
    const episode = times.length === 0 ? undefined : [times.length, clock.nowMs - times[0]!, pauseMs]
    expect(tallies.report()).toEqual([{ type: 'job-failed', name: 'a', total, episode }])
  }
})

it('a job counts as started, ended and failed, and only its failure is announced', () => {
  const { tallies, totals } = counting()
  const added: unknown[] = []
  tallies.added.subscribe((one) => added.push(one))
  const all = () => (['job-started', 'job-ended', 'job-failed'] as const).map((type) => totals(type)['a'])
  const [first, second] = [1, 2, 3].map(() => tallies.startJob('a'))
  expect(all()).toEqual([3, 0, 0])
  first!(false)
  second!(true)
  expect([all(), added]).toEqual([[3, 2, 1], [{ type: 'job-failed', name: 'a' }]])
})

it('names beyond 256, or longer than 512 characters, share one tally', () => {
  const { tallies, totals } = counting()
  for (const name of ['x'.repeat(512), 'x'.repeat(513), '\ud800', '\ud800']) tallies.add('heard', name)
  expect(totals('heard')).toEqual({ ['x'.repeat(512)]: 1, _OTHER: 1, '\ufffd': 2 })
  for (let name = 0; name < 259; name++) tallies.add('rejected', `${name}`)
  tallies.add('rejected', '0')
  expect(totals('rejected')).toMatchObject({ 0: 2, 255: 1, _OTHER: 3 })
})

it.each(['peer-restarted', 'link-lost'] as const)('a new pid replaces the one whose last %s is oldest', (type) => {
  const { clock, tallies, totals } = counting()
  for (const pid of [...Array(256).keys(), 0, 256]) {
    clock.nowMs++
    tallies.add(type, `${pid}`)
  }
  const found = totals(type)
  expect([found[0], found[1], found[2], found[256], Object.keys(found).length]).toEqual([2, undefined, 1, 1, 256])
})

it.each<[string, object, number]>([
  ['up down', {}, 1],
  ['up unresponsive down', {}, 1],
  ['up unresponsive up down', {}, 2],
  ['up connecting down', {}, 1],
  ['up connecting up', {}, 0],
  ['connecting down', {}, 0],
  ['up idle down', {}, 0],
  ['up down', { goodbye: true }, 0],
  ['up down', { occasional: true }, 0],
  ['up down', { channel: 'other' }, 0],
])('a link that goes %s with %j is lost %i times', (states, more, lost) => {
  const { tallies, totals } = counting()
  for (const state of states.split(' ')) tallies.onEvent({ type: 'link', pid: 2, state, ...more } as NodeEvent)
  expect([totals('link-lost'), totals('peer-restarted')]).toEqual([lost === 0 ? {} : { 2: lost }, {}])
  expect(totals('event')).toEqual({ link: states.split(' ').length })
})

it('a restart counts once, however many channels see it', () => {
  const { tallies, totals } = counting()
  for (const channel of [undefined, 'a', 'b']) tallies.onEvent({ type: 'peer-restarted', pid: 2, channel } as NodeEvent)
  expect(totals('peer-restarted')).toEqual({ 2: 1 })
})

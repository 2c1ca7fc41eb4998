/** The faults that the search injects into the calls of fakes. */
import { expect, it } from 'vitest'
import { targetCalls } from '../../../../src/testing/explore/targeting/call-adversary.ts'
import type { Scenario } from '../../../../src/testing/explore/scenario.ts'
import type { Passage } from '../../../../src/testing/simulation/faults/call-faults.ts'
import type { CallFault, TimedFault } from '../../../../src/testing/simulation/faults/fault.ts'
import type { SimWorld } from '../../../../src/testing/simulation/sim-world.ts'
import { seeds } from './targeted-runs.ts'
import { planOf } from '../events.ts'
import { idle } from '../idle-runs.ts'

const passage = (more: Partial<Passage> = {}): Passage => ({ leg: 'call', name: 'db.query', pid: 2, args: [], allowed: undefined, ...more })
const LEGS = (['call', 'answer', 'callback'] as const).map((leg) => passage({ leg }))

/** Returns for each of 100 seeds its faults, and the one for each passage. All set out at 100 ms. */
function targetedAt(passages: readonly Passage[], more: Partial<Scenario> = {}, parts = '') {
  return seeds(100).map((seed) => {
    const world = { nowMs: 100, calls: {} } as SimWorld
    const faults: TimedFault[] = []
    targetCalls(world, { ...idle, fakeFaults: true, ...more }, { ...planOf(parts), seed }, faults)
    return { faults, hits: passages.map((one): CallFault | undefined => world.calls.targetedFaultsFor!(one)[0]) }
  })
}
const times = <T>(count: number, ...items: readonly T[]) => seeds(count).flatMap(() => items)
const hitsOf = (runs: ReturnType<typeof targetedAt>) => runs.flatMap(({ hits }) => hits.filter((one) => one !== undefined))
const movesOf = (runs: ReturnType<typeof targetedAt>) => [...new Set(hitsOf(runs).map(({ action, leg }) => `${action} ${leg}`))].toSorted()

it.each<[Partial<Scenario>, string[]]>([
  [{}, ['crash answer', 'crash call', 'delay answer', 'delay call', 'delay callback', 'fail call', 'lose answer', 'pause answer']],
  [{ fakeFaults: ['lose', 'crash', 'pause'], faults: { kinds: ['pause'] } }, ['lose answer', 'pause answer']],
  [{ fakeFaults: ['crash', 'pause'], faults: false }, []],
])('makes the moves that %j allows', (more, moves) => {
  expect(movesOf(targetedAt(times(5, ...LEGS), more))).toEqual(moves)
})

it('makes only the moves that a fake allows', () => {
  expect(movesOf(targetedAt(times(5, ...LEGS.map((one) => ({ ...one, allowed: ['fail'] as const })))))).toEqual(['fail call'])
})

it('writes down each fault for its own passage', () => {
  const passages = [passage({ leg: 'answer' }), passage({ name: 'db.get' }), passage({ pid: 1 }), passage(), passage()]
  for (const { faults, hits } of targetedAt(passages, { fakeFaults: ['fail'] })) {
    const expected = passages.map(({ name, pid }, at) => ({ atMs: at < 4 ? 50 : 100, fault: { type: 'call', action: 'fail', leg: 'call', name, pid, ...(at === 4 && { nth: 2 }) } }))
    expect(faults).toEqual(expected.filter((_, at) => hits[at] !== undefined))
  }
})

it('spares a method in some seeds, and hits it less once it is polled', () => {
  const runs = targetedAt(times(120, passage()), { fakeFaults: ['fail'] })
  const count = (from: number) => runs.flatMap(({ hits }) => hits.slice(from, from + 12).filter(Boolean)).length
  expect(runs.filter(({ faults }) => faults.length > 0).length).toBeGreaterThan(45)
  expect(runs.filter(({ faults }) => faults.length > 0).length).toBeLessThan(75)
  expect(count(0)).toBeGreaterThan(5 * count(108))
})

it('crashes half as often as it fails', () => {
  const count = (action: 'fail' | 'pause' | 'crash', leg: Passage['leg']) => hitsOf(targetedAt(times(12, passage({ leg })), { fakeFaults: [action] })).length
  expect(count('crash', 'call')).toBeLessThan(count('fail', 'call') / 2)
})

it('takes a statement for a method of its own, whatever its values are', () => {
  const countFor = (textOf: (word: string, at: number) => string) =>
    hitsOf(targetedAt(seeds(60).map((at) => passage({ args: [textOf('x'.repeat(at), at)] })), { fakeFaults: ['fail'] })).length
  const ofOne = countFor(() => 'key')
  expect(countFor((word) => word)).toBe(ofOne)
  expect(countFor((word, at) => `select ${at} from t where a = '${word}'`)).toBe(ofOne)
  expect(countFor((word) => `select a from ${word}`)).toBeGreaterThan(1.4 * ofOne)
})

it('stops at 200 faults', () => {
  const world = { nowMs: 0, calls: {} } as SimWorld
  const faults: TimedFault[] = []
  targetCalls(world, { ...idle, fakeFaults: ['fail'] }, planOf(), faults)
  for (const at of seeds(4_000)) world.calls.targetedFaultsFor!(passage({ name: `db.m${at}` }))
  expect(faults).toHaveLength(200)
})

it('mostly crashes for a moment, pauses for long, and may delay until just after a command', () => {
  const shareOf = (action: CallFault['action'], fromMs: number, toMs: number, parts = '') => {
    const all = hitsOf(targetedAt(times(12, ...LEGS), { fakeFaults: [action] }, parts)).map(({ delay }) => (delay as { ms: number }).ms)
    return all.filter((ms) => ms >= fromMs && ms <= toMs).length / all.length
  }
  expect([shareOf('crash', 1, 8_000), shareOf('pause', 300, 8_000), shareOf('delay', 10, 8_000)]).toEqual([1, 1, 1])
  expect(Math.abs(shareOf('crash', 1, 30) - 0.7)).toBeLessThan(0.1)
  expect(Math.abs(shareOf('delay', 10, 300) - 0.7)).toBeLessThan(0.1)
  const commands = [50_100, 40_100, 30_100, 20_100, 100].map((atMs) => `${atMs} command 1 go`).join('; ')
  expect(Math.abs(shareOf('delay', 20_005, 20_300, commands) - 0.2)).toBeLessThan(0.06)
  expect([shareOf('delay', 8_001, 20_004, commands), shareOf('delay', 40_301, Infinity, commands)]).toEqual([0, 0])
})

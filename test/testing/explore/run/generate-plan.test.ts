/** What a seed makes of a scenario. */
import { describe, expect, it } from 'vitest'
import { arrangeAsyncPlan } from '../../../../src/testing/explore/targeting/arrange-async-plan.ts'
import { generateCalmPlan, generatePlan, generateSmallPlan, minPeersOf } from '../../../../src/testing/explore/run/generate-plan.ts'
import type { Scenario } from '../../../../src/testing/explore/scenario.ts'
import { seeds } from '../targeting/targeted-runs.ts'
import { planOf } from '../events.ts'
import { idle } from '../idle-runs.ts'

it('a drift spares nodes, replaces the faults of clocks, and is left out if it changes nothing', () => {
  const scenario: Scenario = { ...idle, spared: [2], faults: { kinds: ['skew', 'crash'], skew: 0.5, everyMs: 200 } }
  const plans = seeds(100).map((seed) => generatePlan(scenario, seed))
  const typesOf = (hasDrift: boolean) => new Set(plans.flatMap(({ drift, faults }) => (!!drift === hasDrift ? faults.map(({ fault }) => fault.type) : [])))
  expect(new Set(plans.map(({ drift }) => drift?.[1]))).toEqual(new Set([undefined, 1]))
  expect(typesOf(true)).toEqual(new Set(['crash', 'restart']))
  expect(typesOf(false)).toContain('skew')
  const between = plans.flatMap(({ drift = [] }) => drift).filter((rate) => ![0.5, 1, 1.5].includes(rate))
  expect([between.some((rate) => rate < 1), between.some((rate) => rate > 1), between.every((rate) => Math.abs(rate - 1) < 0.5)]).toEqual([true, true, true])
  expect(seeds(10).filter((seed) => 'drift' in generatePlan({ ...scenario, spared: [1, 2, 3] }, seed))).toEqual([])
})

it('a calm plan has no faults and no delay, and hastens the commands before the heal', () => {
  const scenario: Scenario = { ...idle, commands: () => [801, 2_000].map((atMs) => ({ atMs, pid: 1, name: 'go' })) }
  expect(seeds(4).some((seed) => generatePlan(scenario, seed).delay)).toBe(true)
  for (const [seed, atMs] of [[1, 401], [2, 201], [3, 101], [4, 801]] as const)
    expect(generateCalmPlan(scenario, seed, false)).toEqual(planOf(`seed ${seed}; until 3000; healed 2000; ${atMs} command 1 go; 2000 command 1 go`))
  expect(generateCalmPlan(scenario, 1, true).untilMs).toBe(2_000)
})

it('a scenario keeps its smallest peers while it is shrunk, unless minPeers is less', () => {
  const scenarios = [{}, { async: true }, { async: true, minPeers: 1 }].map((more): Scenario => ({ ...idle, peers: [3, 5], ...more }))
  expect(scenarios.map(minPeersOf)).toEqual([3, 3, 1])
})

it('a small plan has from minPeers nodes up to those of the scenario', () => {
  const countsOf = (minPeers: number) => new Set(seeds(20).map((seed) => generateSmallPlan({ ...idle, minPeers }, seed).peers))
  expect([1, 9].map(countsOf)).toEqual([new Set([1, 2, 3]), new Set([3])])
})

describe('an async plan', () => {
  const plan = planOf('healed 600; 5 heal; 400 command 2 b; 100.5 command 1 a; 595 command 3 c; 600 command 1 d')
  const arranged = (more: Partial<Scenario>) => seeds(100).map((seed) => arrangeAsyncPlan({ ...idle, ...more }, { ...plan, seed }))

  it('may have its commands in bursts, in their order, if it has faults on fakes', () => {
    const plans = arranged({ fakeFaults: true })
    for (const { commands } of plans) expect(commands.map(({ name }) => name)).toEqual(['a', 'b', 'c', 'd'])
    const timesOf = (at: number) => [...new Set(plans.map(({ commands }) => commands[at]!.atMs))].toSorted((a, b) => a - b)
    expect([timesOf(0), timesOf(3), timesOf(1).at(-1), timesOf(1)[0]]).toEqual([[101], [600], 400, 101])
    expect(timesOf(1).at(-2)).toBeLessThan(251)
    expect(timesOf(1).length).toBeGreaterThan(10)
    for (const { commands } of arranged({})) expect(commands).toBe(plan.commands)
  })

  it('may restart a process within 100 ms of its command, before the heal, if crashes are allowed', () => {
    const added = arranged({}).flatMap(({ faults }) => (expect(faults[0]).toBe(plan.faults[0]), faults.slice(1)))
    expect(added.length / 2).toBeGreaterThan(10)
    expect(added.length / 2).toBeLessThan(40)
    for (let at = 0; at < added.length; at += 2) {
      const { atMs } = added[at]!
      const { pid } = plan.commands.find((command) => command.atMs < atMs && atMs <= command.atMs + 101)!
      expect(added.slice(at, at + 2)).toEqual(['crash', 'restart'].map((type) => ({ atMs, fault: { type, pid } })))
      expect(atMs).toBeLessThan(600)
    }
    for (const { faults } of arranged({ faults: { kinds: ['pause'] } })) expect(faults).toEqual(plan.faults)
  })

  it('is arranged when it is generated', () => {
    const scenario: Scenario = { ...idle, processFaults: false, commands: () => [{ atMs: 0.5, pid: 1, name: 'go' }] }
    expect([false, true].map((async) => generatePlan({ ...scenario, async }, 1).commands[0]?.atMs)).toEqual([0.5, 1])
  })
})

/** Plans, their text, and the faults that are generated for them. */
import { describe, expect, it } from 'vitest'
import { generatePlan, generateSmallPlan } from '../../../../src/testing/explore/run/generate-plan.ts'
import { parsePlan, renderPlan } from '../../../../src/testing/explore/shared/plan.ts'
import type { Pid } from '../../../../src/common/model/pid.ts'
import { CHAOS_KINDS } from '../../../../src/testing/explore/faults/chaos-options.ts'
import { chaos } from '../../../../src/testing/explore/faults/chaos.ts'
import { plantedScenario } from '../../../scenarios/planted/planted.ts'
import { seededRandom } from '../../../../src/common/base/seeded-random.ts'
import { RELAY } from '../relay.ts'

describe('a plan', () => {
  const SCENARIOS = [
    plantedScenario('election'),
    plantedScenario('lock'),
    { ...RELAY, faults: { kinds: CHAOS_KINDS } },
  ]

  it('is the same after rendering and parsing', () => {
    for (const scenario of SCENARIOS) {
      for (let seed = 1; seed <= 100; seed++) {
        const plan = generatePlan(scenario, seed)
        const line = renderPlan(plan)
        expect(line).not.toContain('\n')
        expect(parsePlan(line)).toEqual(plan)
        expect(generatePlan(scenario, seed)).toEqual(plan)
      }
    }
  })

  it('carries the characters of its own grammar', () => {
    const plan = {
      ...generateSmallPlan(RELAY, 1),
      commands: [{ atMs: 0.5, pid: 1, name: 'send', args: { text: `a; 'b' "c" \\ \n until 3` } }],
    }
    expect(parsePlan(renderPlan(plan))).toEqual(plan)
  })

  it.each([
    ['seed 1; peers 2', 'the plan has no "until"'],
    ['seed 1; peers 2; until 9; nonsense', 'unknown part of a plan: "nonsense"'],
    ['seed 1; peers 2; until 9; 4 explode 2', 'explode'],
    ['seed 1; peers 2; until 9; 4 command 1 send {', 'invalid JSON in "4 command 1 send {"'],
  ])('%s is invalid: %s', (line, message) => {
    expect(() => parsePlan(line)).toThrow(message)
  })
})

describe('chaos', () => {
  const generated = Array.from({ length: 200 }, (_, seed) =>
    chaos(seededRandom(seed), { peers: 5, untilMs: 20_000, kinds: CHAOS_KINDS }),
  )

  it('is in the order of time, and ends in time', () => {
    for (const faults of generated) {
      const moments = faults.map(({ atMs }) => atMs)
      expect(moments).toEqual(moments.toSorted((a, b) => a - b))
      expect(moments.at(-1)).toBeLessThanOrEqual(20_000)
    }
  })

  it('ends every fault that lasts', () => {
    for (const faults of generated) {
      const count = (type: string): number =>
        faults.filter(({ fault }) => fault.type === type).length
      expect(count('restore')).toBe(count('cut'))
      // A process that dies while it is paused need not be resumed.
      expect(count('resume')).toBeGreaterThanOrEqual(count('pause'))
      const dead = new Set<Pid>()
      const faultyDisks = new Set<string>()
      const ends: Readonly<Record<string, readonly string[]>> = {
        run: ['slow', 'stall'],
        room: ['full'],
      }
      for (const { fault } of faults) {
        if (fault.type === 'crash' || fault.type === 'power-off') dead.add(fault.pid)
        if (fault.type === 'restart') dead.delete(fault.pid)
        if (fault.type !== 'disk') continue
        const { pid, action } = fault
        if (['slow', 'stall', 'full'].includes(action)) faultyDisks.add(`${pid} ${action}`)
        for (const ended of ends[action] ?? []) faultyDisks.delete(`${pid} ${ended}`)
      }
      expect([...dead, ...faultyDisks]).toEqual([])
    }
  })

  it('has every kind of fault, over many seeds', () => {
    const types = new Set(
      generated
        .flat()
        .map(({ fault }) => (fault.type === 'disk' ? `disk ${fault.action}` : fault.type)),
    )
    const all = [
      'partition',
      'heal',
      'cut',
      'restore',
      'reset',
      'shape',
      'pause',
      'resume',
      'crash',
      'restart',
      'skew',
      'power-off',
      ...['slow', 'stall', 'run', 'full', 'size', 'room'].map((action) => `disk ${action}`),
      ...['fail', 'flip', 'wipe', 'rewind'].map((action) => `disk ${action}`),
    ]
    expect([...types].toSorted()).toEqual(all.toSorted())
  })
})

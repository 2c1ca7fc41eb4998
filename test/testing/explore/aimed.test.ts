/** The search with `envelopeFaults`. */
import { describe, expect, it } from 'vitest'
import { type Scenario, replay } from '../../../src/testing.ts'
import { commitScenario } from '../../scenarios/consensus/examples.ts'
import { aimed, seeds } from './aimed-runs.ts'

describe('aimed faults', () => {
  it('are only those that the scenario allows', () => {
    const scenario: Scenario = { ...commitScenario, envelopeFaults: ['drop'], faults: false }
    const faults = seeds(30).flatMap((seed) => aimed(scenario, seed).plan.faults)
    const words = faults.map(({ fault }) =>
      fault.type === 'isolate' ? 'drop' : fault.type === 'envelope' && fault.path?.from !== fault.path?.to ? fault.action : fault,
    )
    expect(new Set(words)).toEqual(new Set(['drop']))
  })

  it('refuse a plan that names a message which the scenario never sends', () => {
    const plan = (name: string) => `seed 1; peers 3; until 100; 0 drop next ${name} 1>2`
    expect(() => replay(plan('comit'), commitScenario)).toThrow(/never sends this message; it sends .*commit/)
    expect(replay(plan('commit'), commitScenario).violation).toBeUndefined()
  })
})

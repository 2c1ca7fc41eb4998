/** The search with `envelopeFaults`. */
import { describe, expect, it } from 'vitest'
import { type Scenario, replay } from '../../../../src/testing.ts'
import { commitScenario } from '../../../scenarios/consensus/examples.ts'
import { targetedRun, seeds } from './targeted-runs.ts'
import { RELAY } from '../relay.ts'

describe('targeted faults', () => {
  it('are only those that the scenario allows', () => {
    const scenario: Scenario = { ...commitScenario, envelopeFaults: ['drop'], faults: false }
    const faults = seeds(30).flatMap((seed) => targetedRun(scenario, seed).plan.faults)
    const words = faults.map(({ fault }) =>
      fault.type === 'isolate' ? 'drop' : fault.type === 'envelope' && fault.path?.from !== fault.path?.to ? fault.action : fault,
    )
    expect(new Set(words)).toEqual(new Set(['drop']))
  })

  it('refuse a name that no seed sends, but not one that only this plan does not', { tags: 'slow' }, () => {
    const scenario = { ...RELAY, untilMs: 50, faults: false, checks: undefined, commands: () => [{ atMs: 1, pid: 1, name: 'send', args: 'put' }] } as const
    expect(replay('seed 1; peers 2; until 9; 0 drop next put; 0 drop next envelope', scenario).violation).toBeUndefined()
    expect(() => replay('seed 1; peers 2; until 9; 0 drop next putt', scenario)).toThrow(/never sends this message; it sends put$/)
  })
})

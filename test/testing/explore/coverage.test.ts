/** In how many seeds each situation came up. */
import { describe, expect, it } from 'vitest'
import { type Scenario, explore } from '../../../src/testing.ts'
import { commitScenario, paxosScenario } from '../../scenarios/consensus/examples.ts'

describe('coverage', () => {
  it('counts the faults that a scenario injects, and refuses one that meets no envelope', async () => {
    const search = (fault: string) => {
      const checks: Scenario['checks'] = (world) => world.inject(fault)
      return explore({ scenario: { ...commitScenario, envelopeFaults: false, faults: false, checks }, seeds: 2 })
    }
    expect((await search('drop next prepare 1>2')).coverage['prepare dropped']).toBe(2)
    await expect(search('drop next prepar 1>2')).rejects.toThrow(/in any seed.*messages sent were: prepare/)
  })

  it('tells a search with contention and restarts from one without', async () => {
    const busy = await explore({ scenario: paxosScenario, seeds: 16, progress: false })
    const commands = () => [1, 2, 3].map((pid) => ({ atMs: 500 * pid, pid, name: 'x' }))
    const conditions = { delay: { kind: 'fixed', ms: 1 } } as const
    const scenario = { ...paxosScenario, envelopeFaults: false, faults: false, conditions, commands } as const
    const calm = await explore({ scenario, seeds: 4, progress: false })
    for (const key of ['contention', 'restart', 'accept dropped', 'promise duplicated', 'accept delayed'])
      expect(busy.coverage[key], key).toBeGreaterThan(0)
    expect(calm.coverage).toMatchObject({ contention: 0, restart: 0, output: 4, 'accept received': 4 })
    expect(calm.coverage).toMatchObject({ 'a promise carries a vote': 4 })
  })

  it('fails a search only if no seed has what must happen sometimes', async () => {
    const scenario: Scenario = {
      peers: 1,
      untilMs: 10,
      protocol: () => undefined,
      checks: (world) => {
        world.at(1, () => world.heal())
        world.sometimes('seed 3', () => world.seed === 3)
      },
    }
    expect(await explore({ scenario, seeds: 3 })).toMatchObject({ coverage: { 'seed 3': 1 } })
    expect((await explore({ scenario, seeds: 3 })).failure).toBeUndefined()
    const { failure } = await explore({ scenario, seeds: 2 })
    expect(`${failure}`).toMatch(/^seed 3: never happened in 2 seeds.*\n +0 contention/)
  })
})

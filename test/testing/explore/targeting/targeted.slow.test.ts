/** The search with `envelopeFaults`. `npm run -s bench -- planted --only example` has all bugs. */
// @module-tag simulation
import * as examples from '../../../scenarios/consensus/examples.ts'
import { describe, expect, it } from 'vitest'
import { runPlan } from '../run-plan.ts'
import { explore, parsePlan, renderPlan, replay } from '../../../../src/testing.ts'
import { commitScenario, electionScenario, paxosScenario } from '../../../scenarios/consensus/examples.ts'
import { CONSENSUS_BUGS, type Example, consensusScenario } from '../../../scenarios/consensus/planted-bugs.ts'
import { targetedRun, seeds } from './targeted-runs.ts'

describe('targeted faults', () => {
  it.each([
    ['Paxos', paxosScenario],
    ['two-phase commit', commitScenario],
    ['the election', electionScenario],
  ])('do not break %s, and the line of their plan repeats the run', (_, scenario) => {
    const history = ({ trace }: ReturnType<typeof runPlan>) =>
      trace.filter(({ type }) => type !== 'fault').map((event) => JSON.stringify(event))
    for (const seed of seeds(15)) {
      const run = targetedRun(scenario, seed)
      expect(run.violation).toBeUndefined()
      const again = runPlan(scenario, parsePlan(renderPlan(run.plan)), { keepTrace: true })
      expect(history(again).join('\n') === history(run).join('\n'), `seed ${seed}`).toBe(true)
    }
  })

  it.each([
    ['paxos', 'a restart forgets the promise', 1],
    ['paxos', 'an accept does not raise the promise', 1],
    ['paxos', 'a restart reuses a ballot', 200],
    ['election', 'a vote is sent before it is durable', 1],
  ] as const)('find in %s that %s', async (example, bug, firstSeed) => {
    const scenario = await consensusScenario(example, bug)
    const { failure } = await explore({ scenario, firstSeed, seeds: 200, shrink: false, progress: false, throwOnFailure: false })
    const line = renderPlan(failure!.plan)
    expect(() => replay(line, scenario)).toThrow(failure!.violation.check)
    expect(replay(line, await consensusScenario(example)).violation).toBeUndefined()
  })

  it('every planted bug still fits its example', async () => {
    for (const [example, bugs] of Object.entries(CONSENSUS_BUGS))
      for (const bug of Object.keys(bugs)) await expect(consensusScenario(example as Example, bug)).resolves.toBeDefined()
  })

  it('refuse a plan that names a message which the scenario never sends', () => {
    const plan = (name: string) => `seed 1; peers 3; until 100; 0 drop next ${name} 1>2`
    expect(() => replay(plan('comit'), commitScenario)).toThrow(/never sends this message; it sends .*commit/)
    expect(replay(plan('commit'), commitScenario).violation).toBeUndefined()
  })
})

it.each(Object.entries(examples))('the healthy %s has no hint', async (_, scenario) => {
  expect((await explore({ scenario, seeds: 10, progress: false, throwOnFailure: false })).report).toMatchObject({ warnings: [], hints: [] })
})

describe('coverage', () => {
  it('tells a search with contention and restarts from one without', async () => {
    const busy = await explore({ scenario: paxosScenario, seeds: 16, progress: false, throwOnFailure: false })
    const commands = () => [1, 2, 3].map((pid) => ({ atMs: 500 * pid, pid, name: 'x' }))
    const conditions = { delay: { kind: 'fixed', ms: 1 } } as const
    const scenario = { ...paxosScenario, envelopeFaults: false, faults: false, conditions, commands } as const
    const calm = await explore({ scenario, seeds: 4, progress: false, throwOnFailure: false })
    for (const key of ['contention', 'restart', 'accept dropped', 'promise duplicated', 'accept delayed'])
      expect(busy.coverage[key], key).toBeGreaterThan(0)
    expect(calm.coverage).toMatchObject({ contention: 0, restart: 0, output: 4, 'accept received': 4 })
    expect(calm.coverage).toMatchObject({ 'a promise carries a vote': 4 })
  })
})

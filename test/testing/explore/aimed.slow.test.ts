/** The search with `envelopeFaults`. `npm run -s bench -- planted --only example` has all bugs. */
import { describe, expect, it } from 'vitest'
import { runPlan } from '../../../src/testing/explore/run-plan.ts'
import { explore, parsePlan, renderPlan, replay } from '../../../src/testing.ts'
import { commitScenario, electionScenario, paxosScenario } from '../../scenarios/consensus/examples.ts'
import { CONSENSUS_BUGS, type Example, consensusScenario } from '../../scenarios/consensus/planted-bugs.ts'
import { aimed, seeds } from './aimed-runs.ts'

describe('aimed faults', () => {
  it.each([
    ['Paxos', paxosScenario],
    ['two-phase commit', commitScenario],
    ['the election', electionScenario],
  ])('do not break %s, and the line of their plan repeats the run', (_, scenario) => {
    const history = ({ trace }: ReturnType<typeof runPlan>) =>
      trace.filter(({ type }) => type !== 'fault').map((event) => JSON.stringify(event))
    for (const seed of seeds(15)) {
      const run = aimed(scenario, seed)
      expect(run.violation).toBeUndefined()
      const again = runPlan(scenario, parsePlan(renderPlan(run.plan)), { keepTrace: true })
      expect(history(again).join('\n') === history(run).join('\n'), `seed ${seed}`).toBe(true)
    }
  })

  it.each([
    ['paxos', 'a restart forgets the promise'],
    ['paxos', 'an accept does not raise the promise'],
    ['paxos', 'a restart reuses a ballot'],
    ['election', 'a vote is sent before it is durable'],
  ] as const)('find in %s that %s', async (example, bug) => {
    const scenario = await consensusScenario(example, bug)
    const { failure } = await explore({ scenario, seeds: 200, shrink: false, progress: false })
    const line = renderPlan(failure!.plan)
    expect(() => replay(line, scenario)).toThrow(failure!.violation.check)
    expect(replay(line, await consensusScenario(example)).violation).toBeUndefined()
  })

  it('every planted bug still fits its example', async () => {
    for (const [example, bugs] of Object.entries(CONSENSUS_BUGS))
      for (const bug of Object.keys(bugs)) await expect(consensusScenario(example as Example, bug)).resolves.toBeDefined()
  })
})

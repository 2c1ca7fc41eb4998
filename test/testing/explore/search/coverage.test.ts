/** In how many seeds each situation came up. */
import { describe, expect, it } from 'vitest'
import { type Scenario, explore } from '../../../../src/testing.ts'
import { commitScenario } from '../../../scenarios/consensus/examples.ts'
import { Subject } from 'rxjs'
import type { TraceEvent } from '../../../../src/node/recording/trace-event.ts'
import { NO_COUNTS, RunCoverage, addCounts, coverageOf } from '../../../../src/testing/explore/search/coverage.ts'
import type { SimWorld } from '../../../../src/testing/simulation/sim-world.ts'
import { arrival, call, delivered, fault, hit, output, planOf, sent, started } from '../events.ts'
import { RunStats } from '../../../../src/testing/simulation/run-stats/run-stats.ts'

describe('coverage', () => {
  it('counts the faults that a scenario injects, and refuses one that meets no envelope', async () => {
    const search = (fault: string) => {
      const checks: Scenario['checks'] = (world) => world.inject(fault)
      return explore({ scenario: { ...commitScenario, envelopeFaults: false, faults: false, checks }, seeds: 2, progress: () => {}, throwOnFailure: false })
    }
    expect((await search('drop next prepare 1>2')).coverage['prepare dropped']).toBe(2)
    await expect(search('drop next prepar 1>2')).rejects.toThrow(/in any seed.*messages sent were: prepare/)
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
    expect(await explore({ scenario, seeds: 3, progress: () => {}, throwOnFailure: false })).toMatchObject({ coverage: { 'seed 3': 1 } })
    expect((await explore({ scenario, seeds: 3, progress: () => {}, throwOnFailure: false })).failure).toBeUndefined()
    const { failure } = await explore({ scenario, seeds: 2, progress: () => {}, throwOnFailure: false })
    expect(`${failure}`).toMatch(/^seed 3: never happened in 2 seeds.*\n +0 contention/)
  })
})

describe('the situations of a run', () => {
  const [put, rival] = [sent(1, 1, 2, 'put'), sent(1, 3, 2, 'put')]

  it.each<[TraceEvent[], string[]]>([
    [[output(1, 1, 0), started(1, 1), { atMs: 1, type: 'paused', pid: 1 }], ['output', 'restart', 'pause']],
    [[call(1, 1, 'db.get'), fault(1, 'lose next answer db.get to 1'), fault(1, 'crash before next call db.put')], ['db.get called', 'db.get lost']],
    [[hit(put, 'drop next put 1>2'), hit(put, 'isolate 1')], ['put dropped']],
    ...['partition 1|2', 'cut 1>2', 'isolate 1'].map((text): [TraceEvent[], string[]] => [[fault(1, text)], ['partition']]),
    [[fault(1, 'skew 1 x1 +5ms')], ['skew']],
    [[fault(1, 'skew 1 x1 +0ms'), fault(1, 'heal')], []],
    [[put, rival, arrival(put), arrival(rival)], ['put received', 'contention']],
    [[put, arrival(put), ...delivered(2, 2, 1, 'ok')], ['put received', 'ok received']],
  ])('are told from its events (%#)', (events, situations) => {
    const [coverage, wholeTrace] = [new RunCoverage(), new Subject<TraceEvent>()]
    coverage.observe({ wholeTrace, runStats: new RunStats([], 1), happened: new Map(), envelopes: { met: new Map() }, calls: { met: new Map() } } as unknown as SimWorld, planOf('until 100'))
    for (const event of events) wholeTrace.next(event)
    expect([...coverage.end().situations.keys()]).toEqual(situations)
  })

  it('are at most 200, besides those that are always listed', () => {
    const counts = (...names: string[]) => ({ ...NO_COUNTS, situations: new Map(names.map((name) => [name, 1])) })
    const many = counts(...Array.from({ length: 199 }, (_, at) => `${at} received`))
    const coverage = coverageOf(addCounts(many, counts('last', 'more', '0 received', 'skew')))
    expect(['last', 'more', '0 received', 'skew', 'pause'].map((name) => coverage[name])).toEqual([1, undefined, 2, 1, 0])
  })
})

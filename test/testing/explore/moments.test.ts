/** A search starts nodes late, crashes them after a save, and notices state that outlives a run. */
import * as rx from 'rxjs'
import { describe, expect, it } from 'vitest'
import { z } from 'zod'
import { seededRandom } from '../../../src/common/base/seeded-random.ts'
import { defineTopic, durableState, listen, publish, synced } from '../../../src/index.ts'
import { DEFAULT_KINDS, type Scenario, chaos, explore, renderPlan } from '../../../src/testing.ts'
import { replay, simulate } from '../../../src/testing.ts'

const search = (scenario: Scenario, seeds: number) =>
  explore({ scenario, seeds, shrink: { runs: 40, small: 0, seeds: 0 }, progress: () => {}, throwOnFailure: false })

describe('late-start', () => {
  const Hello = defineTopic({ name: 'hello', value: z.string() })
  const hello = (awaitsSync: boolean): Scenario => ({
    peers: 2,
    untilMs: 1_000,
    faults: { kinds: ['late-start'] },
    protocol: (node) =>
      node.pid === 2
        ? listen(node, Hello, 'all')
        : (awaitsSync ? node.ready().pipe(rx.switchMap(() => synced(node))) : rx.of(undefined)).pipe(
            rx.map(() => 'here'),
            publish(node, Hello, 'all'),
            rx.ignoreElements(),
          ),
    checks: (world) => {
      let isHeard = false
      world.trace.subscribe(({ type }) => (isHeard ||= type === 'output'))
      world.eventually('heard', 6_000, () => isHeard)
    },
  })

  it('finds a node that publishes before it is ready', { tags: 'slow' }, async () => {
    const { failure } = await search(hello(false), 20)
    const line = renderPlan(failure!.plan)
    expect(line).toMatch(/\d late-start 2$/)
    expect(() => replay(line, hello(false))).toThrow('heard')
    expect((await search(hello(true), 20)).failure).toBeUndefined()
    expect((await search({ ...hello(false), spared: [2] }, 20)).failure).toBeUndefined()
  })

  it('is the first start of its process', () => {
    simulate(
      { peers: 2, network: '---(late-start 2)', protocol: (_, { restarts }) => rx.of(restarts) },
      (world) => world.expectOutput(2).toBe('---0', [0]),
    )
    expect(() => simulate({ peers: 1 }, (world) => world.inject('late-start 1'))).toThrow(
      'only a plan or the option network',
    )
  })

  it('comes before the other faults of chaos, for all nodes but one', () => {
    const kinds = [...DEFAULT_KINDS, 'late-start'] as const
    for (let seed = 1; seed <= 50; seed++) {
      const options = { peers: 4, untilMs: 2_000, everyMs: 50, kinds, swarm: false }
      const isLate = chaos(seededRandom(seed), options).map(({ fault }) => 'isLate' in fault)
      expect([isLate.indexOf(false), isLate.lastIndexOf(true)]).toEqual([3, 2])
    }
  })
})

describe('a crash just after a save', () => {
  /** Each node saves its claim, and only then what it claims to have. No message marks either. */
  const claims = (faults: Scenario['faults']): Scenario => ({
    peers: 3,
    untilMs: 300,
    envelopeFaults: true,
    faults,
    protocol: (node, { disk }) =>
      rx.combineLatest(['claim', 'data'].map((name) => durableState(node, disk, 0, { name }))).pipe(
        rx.switchMap(([claim, data]) =>
          rx.timer(50).pipe(
            rx.switchMap(() => claim!.save(1)),
            rx.switchMap(() => data!.save(1)),
            rx.ignoreElements(),
            rx.startWith(claim!.value === data!.value),
          ),
        ),
      ),
    checks: (world) =>
      world.check('whole', (trace) =>
        trace.pipe(rx.mergeMap((event) => ('value' in event && !event.value ? ['torn'] : []))),
      ),
  })

  it.each(['power-off', 'crash'] as const)('is a %s, which a plan replays', { tags: 'slow' }, async (kind) => {
    const scenario = claims({ kinds: [kind], everyMs: 1e9 })
    const { failure } = await search(scenario, 100)
    expect(failure?.violation.detail).toBe('torn')
    expect(() => replay(renderPlan(failure!.plan), scenario)).toThrow('torn')
  })

  it('is left out if the scenario allows no crash', { tags: 'slow' }, async () => {
    expect((await search(claims(false), 40)).coverage['restart']).toBe(0)
  })
})

describe('state that outlives a synchronous run', () => {
  const hintsOf = async (protocol: Scenario['protocol']) => {
    const checks: Scenario['checks'] = (world) => world.always('true', () => true)
    const scenario = { peers: 1, untilMs: 100, strict: true, faults: false as const }
    const { failure, report } = await search({ ...scenario, protocol, checks }, 3)
    expect(failure).toBeUndefined()
    return report.hints?.map(({ name }) => name)
  }

  it('is a hint, even if only the first seed has met it fresh', async () => {
    const voters = new Set<number>()
    const vote = (pid: number) => (voters.has(pid) ? rx.EMPTY : rx.of(voters.add(pid).size))
    expect(await hintsOf(({ pid }) => vote(pid))).toEqual(['state outlives a run'])
    expect(await hintsOf(() => rx.of(Math.random()))).toEqual([])
  })

  it('is a hint if the repeated run throws', async () => {
    let runs = 0
    const fails = () => (++runs > 3 ? rx.from(Promise.resolve(1)) : rx.of(1))
    expect(await hintsOf(fails)).toEqual(['state outlives a run'])
  })
})

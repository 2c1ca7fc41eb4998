/** The default search injects the faults that real processes suffer, and no others. */
import * as rx from 'rxjs'
import { expect, it } from 'vitest'
import { BROADCAST } from '../../../../src/index.ts'
import { type Scenario, explore, fake, parsePlan, renderPlan } from '../../../../src/testing.ts'
import { turnoverOf } from '../../../../src/testing/explore/targeting/turnover-tactics.ts'
import { generatePlan } from '../../../../src/testing/explore/run/generate-plan.ts'
import { runPlan } from '../run-plan.ts'
import { seeds, targetedRun } from '../targeting/targeted-runs.ts'

const SLOW = { tags: 'slow' }
const never = (value: string): Scenario['checks'] => (world) =>
  world.check(`never ${value}`, (trace) =>
    trace.pipe(rx.filter((event) => event.type === 'output' && event.value === value), rx.map(() => value)),
  )

/** Each node broadcasts a counter, and expects those of the others in order. */
const COUNTING: Scenario = {
  peers: 3,
  untilMs: 600,
  protocol({ inbox, outbox }) {
    const beats = rx.interval(40).pipe(rx.tap((count) => outbox.next({ pid: BROADCAST, msg: { counts: [count] } })))
    const verdicts = inbox.pipe(
      rx.groupBy(({ pid }) => pid),
      rx.mergeMap(rx.map(({ msg }, index) => ((msg as { counts: number[] }).counts[0] === index ? 'in order' : 'out of order'))),
    )
    return rx.merge(beats.pipe(rx.ignoreElements()), verdicts)
  },
  checks: never('out of order'),
}

it('a short run gets cuts, partitions, pauses and power failures, which its line repeats', SLOW, () => {
  const actions = new Set<string>()
  for (const seed of seeds(30)) {
    const scenario = { ...COUNTING, checks: undefined }
    const { plan, trace } = targetedRun(scenario, seed)
    for (const { fault } of plan.faults) actions.add(fault.type)
    expect(runPlan(scenario, parsePlan(renderPlan(plan)), { keepTrace: true }).trace).toEqual(trace)
  }
  expect([...actions]).toEqual(expect.arrayContaining(['cut', 'partition', 'pause', 'power-off']))
  expect([...actions].filter((type) => ['envelope', 'isolate', 'timeout', 'skew'].includes(type))).toEqual([])
})

it('a protocol that relies on the delivery guarantees passes', SLOW, async () => {
  const { seeds: passed } = await explore({ scenario: { ...COUNTING, maxDown: 0 }, seeds: 50, progress: false })
  expect(passed).toBe(50)
})

it('the targeted faults keep to faults.kinds', SLOW, () => {
  const scenario: Scenario = { ...COUNTING, faults: { kinds: ['pause'] } }
  const types = seeds(20).flatMap((seed) => targetedRun(scenario, seed).plan.faults.map(({ fault }) => fault.type))
  expect(new Set(types)).toEqual(new Set(['pause', 'resume']))
})

it('no link stays blocked for much longer than faults.durationMs', SLOW, async () => {
  const protocol: Scenario['protocol'] = ({ inbox, outbox }) =>
    rx.merge(
      rx.interval(100).pipe(rx.tap((count) => outbox.next({ pid: BROADCAST, msg: { counts: [count] } }))),
      inbox.pipe(
        rx.groupBy(({ pid }) => pid),
        rx.mergeMap(rx.pipe(rx.debounceTime(2_000), rx.map(() => 'suspected'))),
      ),
    )
  const faults = { kinds: ['cut', 'partition'], durationMs: 20 } as const
  const scenario = { peers: 3, untilMs: 6_000, faults, protocol, checks: never('suspected') }
  expect(await explore({ scenario, seeds: 30, progress: false })).toMatchObject({ seeds: 30 })
})

it.each<[string, Partial<Scenario>]>([
  ['a fake', { async: true }],
  ['an envelope', { envelopeFaults: ['drop'] }],
])('no pause at %s lasts much longer than faults.durationMs', SLOW, async (_, options) => {
  const db = fake('db', () => ({ get: () => 1 }))
  const protocol: Scenario['protocol'] = ({ inbox, outbox }) =>
    rx.merge(
      inbox,
      rx.interval(500).pipe(rx.exhaustMap((count) => (options.async ? db.get().catch(() => 0) : [outbox.next({ pid: BROADCAST, msg: count })]))),
      rx.interval(100).pipe(rx.timeInterval(), rx.filter(({ interval }) => interval > 1_000), rx.map(() => 'late')),
    )
  const scenario = { peers: 2, untilMs: 6_000, faults: { kinds: ['pause'], durationMs: 20 }, protocol, checks: never('late'), ...options } as const
  expect(await explore({ scenario, seeds: 60, progress: false })).toMatchObject({ seeds: 60 })
})

it('a long faults.durationMs rules out no style', () => {
  const styled = (faults: Scenario['faults']) => seeds(20).filter((seed) => turnoverOf({ ...COUNTING, faults }, seed))
  expect(styled({ durationMs: 60_000 })).toEqual(styled({}))
  expect(styled({})).not.toEqual([])
})

it('a lone node is never partitioned', () => {
  const types = seeds(40).flatMap((seed) => generatePlan({ ...COUNTING, peers: 1 }, seed).faults.map(({ fault }) => fault.type))
  expect(types).toContain('crash')
  expect(types).not.toContain('partition')
})

it.each([
  [{}, true],
  [{ fakeFaults: false }, false],
  [{ faults: false }, false],
] as const)('with %j, the calls of a fake get faults: %s', SLOW, async (options, expected) => {
  const bank = fake('bank', () => ({ charge: () => 'charged' }))
  const scenario: Scenario = {
    async: true,
    peers: 1,
    untilMs: 1_000,
    protocol: () => rx.interval(100).pipe(rx.mergeMap(() => bank.charge().catch(() => 'failed'))),
    checks: never('failed'),
    ...options,
  }
  const { failure } = await explore({ scenario, seeds: 20, shrink: false, progress: () => {}, throwOnFailure: false })
  expect(failure?.violation.check === 'never failed').toBe(expected)
})

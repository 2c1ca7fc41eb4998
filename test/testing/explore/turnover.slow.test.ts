/** The search for bugs of leader changes, and what a scenario can say of its faults. */
import * as rx from 'rxjs'
import { describe, expect, it } from 'vitest'
import { raftScenario } from '../../scenarios/consensus/examples.ts'
import { DEFAULT_KINDS, DISK_KINDS, type Scenario, type TraceEvent, explore, parsePlan, renderPlan, replay } from '../../../src/testing.ts'
import { generatePlan } from '../../../src/testing/explore/generate-plan.ts'
import { runPlan } from '../../../src/testing/explore/run-plan.ts'

const idle: Scenario = { peers: 3, untilMs: 3_000, protocol: () => rx.NEVER }
const traces = (scenario: Scenario, seeds: number) =>
  Array.from({ length: seeds }, (_, at) => runPlan(scenario, generatePlan(scenario, at + 1), { keepTrace: true, aims: [] }))
const faultsIn = (trace: readonly TraceEvent[]) => trace.flatMap((event) => (event.type === 'fault' && !event.envelope ? event.fault : []))

describe('a turnover', () => {
  it('is repeated exactly by the line of its plan', () => {
    const scenario = { ...raftScenario, untilMs: 1_600, recoveryMs: 100 } as unknown as Scenario
    const runs = traces(scenario, 12).filter(({ plan }) => plan.faults.some(({ fault }) => fault.type === 'isolate'))
    expect(runs.length).toBeGreaterThan(3)
    // The delay of a held envelope is not yet known when its fault is traced.
    const effects = (trace: readonly TraceEvent[]) => trace.filter((event) => !('envelope' in event))
    for (const { plan, trace } of runs)
      expect(effects(runPlan(scenario, parsePlan(renderPlan(plan)), { keepTrace: true }).trace)).toEqual(effects(trace))
  })

  /** Node 1 sends heartbeats with a counter, and once, late, the same message with a list in it. */
  const beats: Scenario = {
    ...idle,
    faults: false,
    recoveryMs: 100,
    envelopeFaults: true,
    protocol: (node) =>
      node.pid !== 1
        ? node.inbox.subscribe()
        : rx.interval(20).subscribe((count) => node.outbox.next({ pid: 2, msg: { kind: 'x', count, load: count === 140 ? ['a'] : [] } })),
  }

  it('keeps its faults for the message that carries something', () => {
    const isHit = traces(beats, 40).map(({ plan }) => plan.faults.some(({ atMs, fault }) => fault.type === 'isolate' && atMs > 2_820 && atMs < 2_835))
    expect(isHit.filter(Boolean).length).toBeGreaterThanOrEqual(3)
  })

  it('loses no envelope unless the scenario allows drops', () => {
    for (const { trace } of traces({ ...beats, envelopeFaults: ['delay'] }, 10)) expect(faultsIn(trace)).toEqual([])
  })
})

describe('drift', () => {
  const scenario: Scenario = { ...idle, faults: { kinds: [...DEFAULT_KINDS, 'skew'], skew: 0.002 } }

  it('is a property of most seeds, and mostly at its bound', () => {
    const drifts = Array.from({ length: 200 }, (_, seed) => generatePlan(scenario, seed).drift).filter((one) => one !== undefined)
    expect(drifts.length).toBeGreaterThan(110)
    expect(drifts.filter((rates) => rates.includes(0.998) && rates.includes(1.002)).length).toBeGreaterThan(60)
    expect(drifts.flat().filter((rate) => rate < 0.998 || rate > 1.002)).toEqual([])
    expect(Array.from({ length: 20 }, (_, seed) => generatePlan(idle, seed).drift)).toEqual(Array(20).fill(undefined))
  })

  it('lasts from the first timer through restarts and the heal', () => {
    const protocol = () => rx.timer(1_000).pipe(rx.map(() => Date.now() - Date.UTC(2020, 0, 1)))
    const { trace } = replay('seed 1; peers 2; until 3000; healed 600; drift 2,0.5; 550 crash 1', { ...idle, protocol })
    expect(trace.flatMap((event) => (event.type === 'output' ? [[event.pid, event.atMs, event.value]] : []))).toEqual([
      [1, 500, 1_000],
      [1, 1_100, 2_200],
      [2, 2_000, 1_000],
    ])
    expect(() => replay('seed 1; peers 2; until 9; drift 1.1', idle)).toThrow('a rate above 0 for each of 2 nodes')
  })

  it('is counted by the coverage, as are partitions and pauses', async () => {
    const { coverage } = await explore({ scenario, seeds: 40, progress: false })
    expect(coverage['skew']).toBeGreaterThan(20)
    expect(Math.min(coverage['partition']!, coverage['pause']!)).toBeGreaterThan(0)
    expect((await explore({ scenario: { ...idle, faults: false }, seeds: 2 })).coverage).toMatchObject({ skew: 0, partition: 0, pause: 0 })
  })
})

describe('outages', () => {
  const stormy: Scenario = {
    ...idle,
    peers: 4,
    faults: { kinds: ['crash', 'blackout', 'pause', 'skew', ...DISK_KINDS], everyMs: 100 },
    envelopeFaults: true,
    commands: () => [500, 900].map((atMs) => ({ atMs, pid: 4, name: 'go' })),
    protocol: () => rx.timer(300).pipe(rx.map(() => 'recovered')),
  }
  /** Returns the most nodes that were between a crash and an event of this type. */
  const mostDown = (scenario: Scenario, end: string) =>
    Math.max(
      ...traces(scenario, 25).flatMap(({ trace }) => {
        const down = new Set<number>()
        return trace.map((event) => {
          if (event.type === 'crashed') down.add(event.pid)
          if (event.type === end && 'pid' in event) down.delete(event.pid)
          return down.size
        })
      }),
    )

  it('are limited by maxDown', () => {
    expect([stormy, { ...stormy, maxDown: 2 }, { ...stormy, maxDown: 0 }].map((one) => mostDown(one, 'started'))).toEqual([4, 2, 0])
  })

  it('last until a blank node has recovered', () => {
    const isRecovered = ({ type }: TraceEvent) => type === 'output'
    expect(mostDown({ ...stormy, maxDown: 1 }, 'output')).toBeGreaterThan(1)
    expect(mostDown({ ...stormy, maxDown: 1, isRecovered }, 'output')).toBe(1)
  })

  it('leave out the spared nodes', () => {
    const faults = traces({ ...stormy, spared: [4] }, 25).flatMap(({ trace }) => faultsIn(trace))
    const hit = new Set(faults.map((fault) => fault.split(' ')[1]))
    expect(['1', '2', '3', '4'].filter((pid) => hit.has(pid))).toEqual(['1', '2', '3'])
  })

  it.each([
    [{ spared: [9] }, 'there is no node 9'],
    [{ maxDown: -1 }, 'maxDown'],
    [{ isRecovered: () => true }, 'no effect without maxDown'],
  ])('refuse %o', async (fields, message) => {
    await expect(explore({ scenario: { ...idle, ...fields } })).rejects.toThrow(message)
  })
})

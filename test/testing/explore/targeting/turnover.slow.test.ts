/** The search for bugs of leader changes, and what a scenario can say of its faults. */
// @module-tag simulation
import * as rx from 'rxjs'
import { describe, expect, it } from 'vitest'
import { raftScenario } from '../../../scenarios/consensus/examples.ts'
import { DISK_KINDS, type Scenario, type TraceEvent, parsePlan, renderPlan } from '../../../../src/testing.ts'
import { runPlan } from '../run-plan.ts'
import { faultsIn, idle, traces } from '../idle-runs.ts'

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
})

/** Clocks that run fast or slow for a whole run. */
import * as rx from 'rxjs'
import { describe, expect, it } from 'vitest'
import { DEFAULT_KINDS, type Scenario, explore, replay } from '../../../../src/testing.ts'
import { generatePlan } from '../../../../src/testing/explore/run/generate-plan.ts'
import { idle } from '../idle-runs.ts'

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

  it('is counted by the coverage, as are partitions and pauses', { tags: 'slow' }, async () => {
    const { coverage } = await explore({ scenario: { ...scenario, strict: false }, seeds: 40, progress: () => {} })
    expect(coverage['skew']).toBeGreaterThan(20)
    expect(Math.min(coverage['partition']!, coverage['pause']!)).toBeGreaterThan(0)
    expect((await explore({ scenario: { ...idle, faults: false }, seeds: 2, progress: () => {}, throwOnFailure: false })).coverage).toMatchObject({ skew: 0, partition: 0, pause: 0 })
  })
})

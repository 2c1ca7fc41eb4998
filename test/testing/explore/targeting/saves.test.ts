/** Crashes after a save come throughout the period of faults. */
import * as rx from 'rxjs'
import { expect, it } from 'vitest'
import { durableState } from '../../../../src/index.ts'
import type { Scenario } from '../../../../src/testing.ts'
import { isInRounds } from '../../../../src/testing/explore/targeting/rounds.ts'
import { generatePlan } from '../../../../src/testing/explore/run/generate-plan.ts'
import type { TimedFault } from '../../../../src/testing/simulation/faults/fault.ts'
import { runPlan } from '../run-plan.ts'
import { seeds } from './targeted-runs.ts'

// It sends nothing, so only its saves attract faults.
const scenario: Scenario = {
  peers: 3,
  untilMs: 1_100,
  recoveryMs: 100,
  envelopeFaults: true,
  timingFaults: true,
  protocol: (node, { disk }) =>
    durableState(node, disk, 0).pipe(
      rx.switchMap((state) => rx.interval(20).pipe(rx.concatMap((count) => state.save(count)))),
      rx.ignoreElements(),
    ),
}

it.each([false, true])('reach the second half of it, in rounds: %s', { tags: 'slow' }, (inRounds) => {
  const lastCrashMs = (seed: number) => {
    const targetedFaults: TimedFault[] = []
    runPlan(scenario, generatePlan(scenario, seed), { targetedFaults })
    return Math.max(0, ...targetedFaults.filter(({ fault }) => /crash|power-off/.test(fault.type)).map(({ atMs }) => atMs))
  }
  const times = seeds(200).filter((seed) => isInRounds(scenario, seed) === inRounds).slice(0, 20).map(lastCrashMs)
  const crashed = times.filter((atMs) => atMs > 0)
  expect(crashed.length).toBeGreaterThan(1)
  expect(crashed.filter((atMs) => atMs < 500)).toEqual([])
})

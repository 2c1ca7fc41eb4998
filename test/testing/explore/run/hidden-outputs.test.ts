/** The names by which the shrinker hides outputs from the checks. */
import { timer } from 'rxjs'
import { expect, it } from 'vitest'
import { annotate } from '../../../../src/testing/explore/run/causal-history.ts'
import { planRun } from '../../../../src/testing/explore/run/run-plan.ts'
import { finish } from '../../../../src/testing/explore/shared/runs.ts'
import { planOf } from '../events.ts'
import { idle } from '../idle-runs.ts'

async function outputNames(faults: string, hidden: readonly string[] = []) {
  const scenario = { ...idle, protocol: () => timer(5) }
  const options = { keepTrace: true, hiddenOutputs: new Set(hidden) }
  const { trace } = await finish(planRun(scenario, planOf(`peers 2; ${faults}`), options))
  return annotate(trace).flatMap(({ outputName }) => outputName ?? [])
}

it.each([
  ['20 crash 2; 30 restart 2', 3],
  ['10 late-start 2', 2],
  ['10 late-start 2; 20 crash 2; 30 restart 2', 3],
])('hiddenOutputs hides exactly the output that annotate names, with %s', async (faults, count) => {
  const names = await outputNames(faults)
  expect(names).toHaveLength(count)
  for (const name of names) {
    expect(await outputNames(faults, [name])).toEqual(names.filter((other) => other !== name))
  }
})

/** Which faults the heal at the end of a plan ends. */
import { switchMap } from 'rxjs'
import { expect, it } from 'vitest'
import { durableState } from '../../../../src/index.ts'
import type { Scenario } from '../../../../src/testing.ts'
import { planRun } from '../../../../src/testing/explore/run/run-plan.ts'
import { finish } from '../../../../src/testing/explore/shared/runs.ts'
import { planOf } from '../events.ts'
import { idle } from '../idle-runs.ts'

const protocol: Scenario['protocol'] = (node, { disk }, commands) =>
  durableState(node, disk, '').pipe(
    switchMap((state) => commands.pipe(switchMap(() => state.save('x'.repeat(100_000))))),
  )

async function traceOf(faults: string) {
  const plan = planOf(`peers 1; healed 500; ${faults}; 600 command 1 save`)
  const { trace } = await finish(planRun({ ...idle, protocol }, plan, { keepTrace: true }))
  return trace
}

it.each(['full', 'size 1000'])(
  'ends `disk 1 %s` at the heal if shrinking has removed its `room`',
  async (action) => {
    const trace = await traceOf(`100 disk 1 ${action}`)
    expect(trace.filter(({ type }) => type === 'output')).toHaveLength(1)
  },
)

it.each([
  ['200 disk 1 room', ['200 disk 1 room', '500 heal']],
  ['200 heal', ['200 heal']],
  ['200 disk 1 full', ['200 disk 1 full', '500 heal']],
])('heals `disk size` once in a plan with `%s`', async (more, later) => {
  const trace = await traceOf(`100 disk 1 size 1000; ${more}`)
  const faults = trace.flatMap((one) => (one.type === 'fault' ? `${one.atMs} ${one.fault}` : []))
  expect(faults).toEqual(['100 disk 1 size 1000', ...later])
})

async function faultsIn(parts: string, more: Partial<Scenario>) {
  const { trace } = await finish(planRun({ ...idle, ...more }, planOf(parts), { keepTrace: true }))
  return trace.flatMap((one) => (one.type === 'fault' ? `${one.atMs} ${one.fault}` : []))
}

it('heals a partition that the checks have injected, and adds no heal without a fault', async () => {
  const checks: Scenario['checks'] = (world) => world.partition([1], [2, 3])
  expect(await faultsIn('peers 3; healed 500', { checks })).toEqual(['0 partition 1|2,3', '500 heal'])
  expect(await faultsIn('peers 3; healed 500', {})).toEqual([])
})

it.each([
  [1, []],
  [2, ['500 partition 1,2|3,4,5']],
])('with maxDown: %i, cuts off two nodes by %j', async (maxDown, expected) => {
  expect(await faultsIn('peers 5; healed 500; cut-off 1,2', { maxDown })).toEqual(expected)
})

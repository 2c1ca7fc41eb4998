/** Which disk faults the heal at the end of a plan ends. */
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
  ['200 disk 1 room', ['200 disk 1 room']],
  ['200 heal', ['500 disk 1 room']],
  ['200 disk 1 full', ['200 disk 1 full', '500 heal']],
])('ends `disk size` once, and adds no heal, in a plan with `%s`', async (more, later) => {
  const trace = await traceOf(`100 disk 1 size 1000; ${more}`)
  const faults = trace.flatMap((one) => (one.type === 'fault' ? `${one.atMs} ${one.fault}` : []))
  expect(faults).toEqual(['100 disk 1 size 1000', ...later])
})

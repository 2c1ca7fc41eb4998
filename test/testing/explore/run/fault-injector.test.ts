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

it('adds no heal to the trace of a plan whose `disk size` has ended', async () => {
  const trace = await traceOf('100 disk 1 size 1000; 200 disk 1 room')
  const faults = trace.flatMap((event) => (event.type === 'fault' ? event.fault : []))
  expect(faults).toEqual(['disk 1 size 1000', 'disk 1 room'])
})

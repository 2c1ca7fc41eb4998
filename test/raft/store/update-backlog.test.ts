/** An `update` that waits behind many others of its key says so. */
import { mergeMap, range, timeout } from 'rxjs'
import { expect, it } from 'vitest'
import { collectWarnings } from '../../api/kit.ts'
import { type SimulatedGroup, withGroup } from './simulated-group.ts'

const addOne = (count: unknown = 0) => Number(count) + 1

const burst = (group: SimulatedGroup, count: number, concurrency = Infinity) =>
  group.record(5, (store) =>
    range(count).pipe(
      mergeMap(() => store.view('stock/').update('a', addOne).pipe(timeout(20_000)), concurrency),
    ),
  )

// An update takes about 160 ms.
it.each([
  [30, Infinity, 1],
  [8, Infinity, 0],
  [30, 3, 0],
])('%i updates, %d at a time, cause %i warnings', (count, concurrency, expected) => {
  const warnings = collectWarnings()
  withGroup({}, (group) => {
    group.world.inject('delay 20ms')
    const { values } = burst(group, count, concurrency)
    group.until('all updates', () => values.length === count)
  })
  expect(warnings).toEqual(
    Array(expected).fill(expect.stringMatching(/"stock\/a" has waited for 2 s .* updateOnce/)),
  )
})

it('does not take an outage for a busy key', () => {
  const warnings = collectWarnings()
  withGroup({}, (group) => {
    const updates = burst(group, 20)
    group.first(updates)
    group.world.inject('partition 1,2,3,4,6|5')
    group.world.run(8_000)
    group.world.heal()
    group.until('all updates', () => updates.values.length === 20)
  })
  expect(warnings.join()).not.toContain('stock/a')
})

/** An `update` that keeps losing to the writers of another node says so. */
import { defer, repeat } from 'rxjs'
import { expect, it, onTestFinished, vi } from 'vitest'
import { withGroup } from './simulated-group.ts'

const addOne = (count: unknown = 0) => (count as number) + 1

it.each([
  [4_000, 0],
  [7_000, 1],
])('updates that meet conflicts for %i ms cause %i warnings of their handle', (busyMs, count) => {
  const spy = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  onTestFinished(() => spy.mockRestore())
  withGroup({}, (group) => {
    const { world, leader } = group
    world.inject('delay 20ms')
    const keys = ['hits/a', 'hits/b']
    const busy = keys.map((key) => group.record(leader, (store) => defer(() => store.put(key, 0)).pipe(repeat())))
    const starved = ['a', 'b'].map((key) => group.record(5, (store) => store.view('hits/').update(key, addOne)))
    world.run(busyMs)
    expect(starved.map(({ hasEnded }) => hasEnded)).toEqual([false, false])
    for (const one of busy) one.stop()
    expect(starved.map((one) => group.first(one).value)).toEqual([1, 1])
  })
  const warnings = spy.mock.calls.map(([text]) => text)
  expect(warnings).toEqual(Array(count).fill(expect.stringMatching(/an update of "hits\/[ab]" has met conflicts for 5 s.*updateOnce/)))
})

/** The time of a disk ends at the last turn of the event loop that has not brought its result. */
import { expect, it, onTestFinished, vi } from 'vitest'
import { BlockedTime } from '../../../src/common/runtime/blocked-time.ts'
import { runtime } from '../../../src/common/runtime/runtime.ts'

it.each([
  ['a slow disk and an idle loop', [100, 200, 300, 390], 400, 0],
  ['a quick disk and a blocked loop', [], 400, 400],
  ['a slow disk, and then a blocked loop', [100, 290], 700, 410],
])('%s', (_, turns, endMs, blockedMs) => {
  let nowMs = 0
  const [timers, immediates] = [[], []] as (() => void)[][] as [(() => void)[], (() => void)[]]
  const spies = [
    vi.spyOn(runtime, 'nowMs').mockImplementation(() => nowMs),
    vi.spyOn(runtime, 'setTimeout').mockImplementation(((run: () => void) => (timers.push(run), { unref() {} })) as never),
    vi.spyOn(runtime, 'setImmediate').mockImplementation(((run: () => void) => immediates.push(run)) as never),
  ]
  onTestFinished(() => spies.forEach((spy) => spy.mockRestore()))
  const turn = (atMs: number, poll = () => {}) => {
    nowMs = atMs
    for (const run of timers.splice(0)) run()
    poll()
    for (const run of immediates.splice(0)) run()
  }
  const blocked = new BlockedTime()
  const done = blocked.until(() => {})
  for (const atMs of turns) turn(atMs)
  turn(endMs, done)
  expect(blocked.totalMs).toBe(blockedMs)
})

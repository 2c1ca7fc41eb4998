import { VirtualTimeScheduler } from 'rxjs'
import { expect, it } from 'vitest'
import { DeadlineTimer } from '../../src/node/links/deadline-timer.ts'

it.each([
  [Infinity, 0],
  [7_000, 3_000],
])('with a timer due at %d, a past deadline set at 10000 shows a lag of %d', (dueMs, lagMs) => {
  const [scheduler, lags] = [new VirtualTimeScheduler(), [] as number[]]
  let nowMs = 0
  const environment = { scheduler, monotonicMs: () => nowMs }
  const timer = new DeadlineTimer(environment as never, (lag) => lags.push(lag), undefined)
  timer.set(dueMs)
  nowMs = 10_000
  timer.set(1_000)
  timer.set(1_000)
  scheduler.flush()
  expect(lags).toEqual([lagMs])
})

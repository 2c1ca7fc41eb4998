import { VirtualTimeScheduler } from 'rxjs'
import { expect, it } from 'vitest'
import { DeadlineTimer } from '../../../src/node/links/deadline-timer.ts'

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

it.each([
  [[3_001], 3_100],
  [[3_099], 3_100],
  [[3_100], 3_100],
  [[1_999], 1_999],
  [[3_001, 1_234], 1_234],
  [[3_001, 3_050], 3_100],
  [[3_001, 3_150], 3_150],
])('with slack, the deadlines %j are due at %d', (deadlines, dueMs) => {
  const [scheduler, times] = [new VirtualTimeScheduler(), [] as number[]]
  const environment = { scheduler, monotonicMs: () => scheduler.now(), timerSlackMs: 100 }
  const timer = new DeadlineTimer(environment as never, () => times.push(scheduler.now()), 0)
  for (const deadlineMs of deadlines) timer.set(deadlineMs)
  scheduler.flush()
  expect(times).toEqual([dueMs])
})

import { expect, it, onTestFinished, vi } from 'vitest'
import { SharedTimers } from '../../src/operators/internal/shared-timers.ts'
import { defaultScheduler } from '../../src/ports/system.ts'

it('gives the timeouts of one millisecond one timer, which ends with the last of them', () => {
  vi.useFakeTimers()
  onTestFinished(() => void vi.useRealTimers())
  const [timers, fired] = [new SharedTimers(), [] as string[]]
  const start = (name: string, delayMs = 100) =>
    timers.start(defaultScheduler, delayMs, { onTimeout: () => fired.push(name) })
  const [, cancelled] = [start('a'), start('b'), start('c')]
  expect(vi.getTimerCount()).toBe(1)
  cancelled.unsubscribe()
  vi.advanceTimersByTime(1)
  const later = [start('later'), start('longer', 200)]
  vi.advanceTimersByTime(99)
  expect(fired).toEqual(['a', 'c'])
  for (const one of later) one.unsubscribe()
  expect(vi.getTimerCount()).toBe(0)
})

import { AsyncLocalStorage } from 'node:async_hooks'
import { expect, it, onTestFinished, vi } from 'vitest'
import { SharedTimers } from '../../src/requests/shared-timers.ts'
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

it('times each request out in its own async context', async () => {
  vi.useFakeTimers({ toFake: ['Date'] })
  onTestFinished(() => void vi.useRealTimers())
  const [timers, user] = [new SharedTimers(), new AsyncLocalStorage<string>()]
  const userAtTimeout = () =>
    new Promise((resolve) => timers.start(defaultScheduler, 1, { onTimeout: () => resolve(user.getStore()) }))
  const seen = [user.run('a', userAtTimeout), user.run('b', userAtTimeout), userAtTimeout()]
  expect(await Promise.all(seen)).toEqual(['a', 'b', undefined])
})

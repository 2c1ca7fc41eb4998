/** The timer that the sockets of a process share. */
import { executionAsyncId } from 'node:async_hooks'
import { expect, it } from 'vitest'
import { everyTick } from '../../../../src/node/transports/net/shared-ticker.ts'

/** Resolves with the timers that have called a listener, which then stops. */
function timersOf(ticks: number): Promise<number[]> {
  const ids: number[] = []
  return new Promise((resolve) => {
    const stop = everyTick(3, () => {
      if (ids.push(executionAsyncId()) < ticks) return
      stop()
      resolve(ids)
    })
  })
}

it('calls each listener until it stops, from one timer that ends with the last listener', async () => {
  const [short, long] = await Promise.all([timersOf(1), timersOf(3)])
  const later = await timersOf(2)
  expect([short, long.length]).toEqual([[long[0]], 3])
  expect(long).not.toContain(later[0])
})

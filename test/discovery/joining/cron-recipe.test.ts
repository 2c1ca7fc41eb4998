/** The recipe `onSchedule`, on real time. */
import { setTimeout as sleep } from 'node:timers/promises'
import { Cron } from 'croner'
import { firstValueFrom } from 'rxjs'
import { expect, it, onTestFinished, vi } from 'vitest'
import {
  MemoryNetwork,
  defineTopic,
  joinCluster,
  listen,
  memoryTransport,
} from '../../../src/index.ts'
import { onSchedule } from '../../../examples/jobs/on-schedule.ts'

const LastRun = defineTopic({
  name: 'last-run',
  value: (value): value is number => typeof value === 'number',
  retain: 1,
})

it('lets the next owner make up for missed ticks once, and repeats none that has run', async () => {
  onTestFinished(() => void vi.useRealTimers())
  const network = new MemoryNetwork()
  const runs: string[] = []
  async function start(name: string) {
    const transport = memoryTransport({ microtask: queueMicrotask, network })
    const node = await joinCluster({ cluster: 'cron', host: '127.0.0.1', portCount: 4, transport })
    onTestFinished(() => node.close())
    onSchedule(
      node,
      'report',
      new Cron('0 6 * * *', { timezone: 'UTC' }),
      async () => void runs.push(name),
    )
    // Each instance learns the time of the last run, or of the start.
    await firstValueFrom(listen(node, LastRun, 'report'))
    await sleep(100)
    return node
  }
  vi.setSystemTime('2030-01-01T05:00:00Z')
  const [first, second] = [await start('first'), await start('second')]
  expect(runs).toEqual([])
  // The owner sleeps through two ticks.
  vi.setSystemTime('2030-01-02T07:00:00Z')
  await first.close()
  await expect.poll(() => runs, { timeout: 5_000 }).toEqual(['second'])
  const third = await start('third')
  await second.close()
  await start('fourth')
  expect(runs).toEqual(['second'])
  vi.setSystemTime('2030-01-03T06:00:01Z')
  await third.close()
  await expect.poll(() => runs, { timeout: 5_000 }).toEqual(['second', 'fourth'])
})

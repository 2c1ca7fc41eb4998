/** Timers, queues, contexts and random sources of Node.js in an async simulation. */
import { AsyncLocalStorage } from 'node:async_hooks'
import crypto, { randomBytes, randomInt, randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { Readable, Writable } from 'node:stream'
import { pipeline } from 'node:stream/promises'
import timers, { setTimeout as sleep } from 'node:timers/promises'
import { promisify } from 'node:util'
import { asapScheduler, firstValueFrom, map, timer } from 'rxjs'
import { afterEach, expect, it, vi } from 'vitest'
import { simulate, simulateAsync } from '../../../../src/testing.ts'
import { inProcess } from './in-process.ts'

const savedSleep = promisify(setTimeout)
afterEach(() => void vi.useRealTimers())

it.each([false, true])(
  'runs every kind of timer in virtual time (fake timers: %s)',
  async (fake) => {
    if (fake) vi.useFakeTimers()
    const moments = await inProcess(async () => {
      const seen: unknown[] = []
      const mark = () => void seen.push(performance.now())
      await savedSleep(10).then(mark)
      await timers.setImmediate().then(mark)
      const interval = setInterval(mark, 5)
      await sleep(12)
      clearInterval(interval)
      await once(AbortSignal.timeout(100), 'abort').then(mark)
      const refreshed = setTimeout(mark, 50)
      await sleep(30)
      refreshed.refresh()
      await sleep(100)
      refreshed.refresh()
      clearTimeout(Number(setTimeout(() => seen.push('cleared'), 1)))
      clearImmediate(setImmediate(() => seen.push('cleared')))
      await sleep(60)
      setTimeout((...args) => seen.push(args), 0, 'a', 'b')
      await sleep(1)
      return [...seen, process.uptime(), process.hrtime(), process.hrtime.bigint()]
    })
    expect(moments).toEqual([
      10,
      10,
      15,
      20,
      122,
      202,
      302,
      ['a', 'b'],
      0.313,
      [1, 313e6],
      1_313_000_000n,
    ])
  },
)

it('keeps the order of ticks, promises and immediates', async () => {
  const order = () =>
    new Promise<string[]>((resolve) => {
      const log: string[] = []
      setTimeout(() => {
        setImmediate(() => resolve([...log, 'immediate']))
        void Promise.resolve().then(() => {
          log.push('promise')
          process.nextTick(() => log.push('late tick'))
          queueMicrotask(() => log.push('late microtask'))
        })
        asapScheduler.schedule(() => void log.push('asap'))
        process.nextTick(() => log.push('tick'))
        queueMicrotask(() => log.push('microtask'))
      })
    })
  expect(await inProcess(order)).toEqual(await order())
})

it('holds the timers of a paused process, and runs nothing after a crash', async () => {
  const log: string[] = []
  const protocol = async (_: unknown, { restarts }: { restarts: number }) => {
    try {
      for (;;) log.push(`${restarts}: ${await sleep(100).then(() => performance.now())}`)
    } finally {
      log.push('finally')
    }
  }
  const network = '150ms (pause 1) 500ms (resume 1) 150ms (crash 1) 500ms (restart 1)'
  await simulateAsync({ peers: 1, protocol, network }, (world) => world.sleep(1_450))
  expect(log).toEqual(['0: 100', '0: 651', '0: 751', '1: 1403'])
})

it('bends timers and clocks by the skew of their process', async () => {
  const seen = await simulateAsync({ peers: 2 }, (world) => {
    world.inject('skew 1 x2 +500ms')
    const wait = () => sleep(100).then(() => [world.nowMs, Date.now() % 1e5])
    return Promise.all([world.as(1, wait), world.as(2, wait)])
  })
  expect(seen).toEqual([
    [50, 600],
    [100, 100],
  ])
})

it('keeps AsyncLocalStorage across the timers of Node.js and of RxJS', async () => {
  const storage = new AsyncLocalStorage<string>()
  const stores = async () => [
    await new Promise((resolve) => setTimeout(() => resolve(storage.getStore()), 5)),
    await firstValueFrom(timer(5).pipe(map(() => storage.getStore()))),
    storage.getStore(),
  ]
  const seen = await inProcess(() => Promise.all(['a', 'b'].map((one) => storage.run(one, stores))))
  expect(seen.flat().join('')).toBe('aaabbb')
})

it('runs the streams of Node.js', async () => {
  const seen: number[] = []
  const write = (_: unknown, __: unknown, done: () => void) => {
    seen.push(performance.now())
    setTimeout(done, 5)
  }
  await inProcess(() =>
    pipeline(Readable.from([1, 2, 3]), new Writable({ objectMode: true, write })),
  )
  expect(seen.map(Math.round)).toEqual([0, 5, 10])
})

it('draws from the seed, the process and its restarts, in the first run as in later ones', async () => {
  const draw = async () => [
    Math.random(),
    randomUUID(),
    globalThis.crypto.randomUUID(),
    randomBytes(8).toString('hex'),
    await promisify(crypto.randomBytes)(8).then(String),
    globalThis.crypto.getRandomValues(new Uint32Array(1))[0],
    randomInt(1e9, 2e9),
  ]
  const run = (seed: number) =>
    simulateAsync({ peers: 2, seed }, async (world) => {
      const first = [await world.as(1, draw), await world.as(2, draw)]
      await world.sleep(0)
      world.inject('crash 1; restart 1')
      return [...first, await world.as(1, draw)].flat()
    })
  const [one, again, other] = [await run(1), await run(1), await run(2)]
  expect(again).toEqual(one)
  expect(new Set([...one, ...other]).size).toBe(42)
})

it('keeps two simulations and a real timer apart', async () => {
  const run = (seed: number) =>
    simulateAsync({ peers: 2, seed }, (world) => world.sleep(1_000).then(Math.random))
  const real = sleep(1).then(() => new Date().getFullYear())
  expect(await Promise.all([run(1), run(2), real])).toEqual([
    await run(1),
    await run(2),
    new Date().getFullYear(),
  ])
})

it('leaves no real timer and no listener behind', async () => {
  const state = () => [
    process.getActiveResourcesInfo().filter((type) => type === 'Timeout').length,
    process.eventNames().map((name) => [String(name), process.listenerCount(name)]),
  ]
  const fired = vi.fn()
  const before = state()
  await inProcess(async () => {
    for (let count = 0; count < 50; count++) setInterval(fired, 1)
    for (const event of ['SIGTERM', 'exit', 'warning']) process.on(event, fired)
  })
  await sleep(5)
  expect(fired).not.toHaveBeenCalled()
  expect(state()[0]).toBeLessThan((before[0] as number) + 50)
  expect(state()[1]).toEqual(expect.arrayContaining(before[1] as unknown[]))
  expect(state()[1]).toHaveLength((before[1] as unknown[]).length)
})

it('lets time pass within a call until the body awaits, and gives sleep to no other world', async () => {
  let count = 0
  const protocol = async () => {
    for (;;) await sleep(10).then(() => count++)
  }
  const run = simulateAsync({ peers: 2, protocol, connected: true }, async (world) => {
    world.run(105)
    expect(count).toBe(20)
    await world.sleep(1)
    world.run(1)
  })
  await expect(run).rejects.toThrow(
    'run: cannot be called after an await: use await world.sleep(ms)',
  )
  expect(simulate({ peers: 1, strict: false }, (world) => 'sleep' in world)).toBe(false)
})

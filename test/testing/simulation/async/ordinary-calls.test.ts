/** What ordinary code and packages call in a process, beyond timers and promises. */
import { generateKeyPairSync, webcrypto } from 'node:crypto'
import { EventEmitter, once } from 'node:events'
import os from 'node:os'
import { setImmediate as yieldNow, setTimeout as sleep } from 'node:timers/promises'
import { gunzipSync, gzipSync } from 'node:zlib'
import { LRUCache } from 'lru-cache'
import { Subject, groupBy, mergeAll } from 'rxjs'
import { expect, it } from 'vitest'
import { simulateAsync } from '../../../../src/testing.ts'
import { inProcess } from './in-process.ts'

const EMPTY_WASM = Uint8Array.of(0, 97, 115, 109, 1, 0, 0, 0)
const { WebAssembly: wasm } = globalThis as unknown as {
  WebAssembly: { instantiate(bytes: Uint8Array): Promise<object> }
}
const saved = { gzipSync, gunzipSync }

it.each<[string, () => unknown, unknown]>([
  ['an imported gzipSync', () => `${saved.gunzipSync.call(undefined, saved.gzipSync.call(undefined, 'a'))}`, 'a'],
  ['os', () => [os.hostname(), os.platform(), os.loadavg()], ['node-1', process.platform, [0, 0, 0]]],
  ['memoryUsage', () => process.memoryUsage().rss === process.memoryUsage.rss(), true],
  ['a Blob', () => new Blob(['a', 'b']).text(), 'ab'],
  ['WebAssembly', async () => Object.keys(await wasm.instantiate(EMPTY_WASM)), ['module', 'instance']],
  ['the constructor of a date', () => new Date().constructor === Date, true],
  ['the clocks at the start', () => [performance.now() > 0, process.hrtime.bigint() > 0], [true, true]],
  [
    'marks',
    async () => {
      performance.mark('begin')
      await sleep(30)
      return [performance.measure('work', 'begin').duration, performance.getEntries().length]
    },
    [30, 2],
  ],
  [
    'an entry that is cached at the start',
    async () => {
      const cache = new LRUCache({ max: 1, ttl: 100 }).set('a', 1)
      return [await sleep(50).then(() => cache.get('a')), await sleep(99).then(() => cache.get('a'))]
    },
    [1, undefined],
  ],
  [
    'process.emit',
    () => new Promise((resolve) => process.on('SIGUSR2', resolve).emit('SIGUSR2', 'SIGUSR2')),
    'SIGUSR2',
  ],
  [
    'clearTimeout with the id of a refreshed timer',
    async () => {
      let calls = 0
      const timer = setTimeout(() => (calls++, timer.refresh()), 10)
      const id = Number(timer)
      await sleep(15)
      clearTimeout(id)
      return sleep(50).then(() => calls)
    },
    1,
  ],
  [
    'AbortSignal.timeout without a time',
    () => Promise.resolve().then(() => AbortSignal.timeout(undefined as never)).catch(({ code }) => code),
    'ERR_INVALID_ARG_TYPE',
  ],
  [
    'a loop that yields until a timer fires',
    async () => {
      let [isStopped, turns] = [false, 0]
      setTimeout(() => (isStopped = true), 20)
      const isRunning = () => !isStopped && ++turns < 20_000
      while (isRunning()) await yieldNow()
      return isStopped
    },
    true,
  ],
])('runs %s', async (_, work, expected) => {
  expect(await inProcess(work)).toEqual(expected)
})

it('computes the digests and signatures that Web Crypto does', async () => {
  const { subtle } = webcrypto
  const data = Uint8Array.of(1, 2, 3)
  const { publicKey, privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' })
  const ecdsa = { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' }
  const keyOf = (key: typeof publicKey, usage: 'sign' | 'verify') =>
    subtle.importKey('jwk', key.export({ format: 'jwk' }), ecdsa, false, [usage])
  const signature = await subtle.sign(ecdsa, await keyOf(privateKey, 'sign'), data)
  const compute = async () => {
    const hmac = await subtle.importKey('raw', data, { name: 'HMAC', hash: 'SHA-512' }, false, ['sign'])
    const key = await keyOf(publicKey, 'verify')
    return [
      Buffer.from(await subtle.digest('SHA-1', data)),
      Buffer.from(await subtle.sign('HMAC', hmac, data)),
      await subtle.verify(ecdsa, key, signature, data),
      await subtle.verify(ecdsa, key, signature, data.subarray(1)),
      await subtle.verify('HMAC', hmac, signature, data).catch(({ name }) => name),
    ]
  }
  expect(await inProcess(compute)).toEqual(await compute())
})

it('tells a process of its unhandled rejection, and still fails', async () => {
  const heard: unknown[] = []
  const work = () => {
    process.on('unhandledRejection', (reason) => heard.push(reason))
    void Promise.reject('no')
    return sleep(5)
  }
  await expect(inProcess(work)).rejects.toThrow('no unhandled rejections')
  expect(heard).toEqual(['no'])
})

it('runs the listeners of a shared emitter or Subject as their process, and only while it lives', async () => {
  const [emitter, subject] = [new EventEmitter(), new Subject<number>()]
  const done: string[] = []
  const emit = (job: number) => (emitter.emit('job', job), subject.next(job))
  const work = (name: string) => (job: number) => setTimeout(() => done.push(`${name} ${job}`), 5)
  await simulateAsync({ peers: 2 }, async (world) => {
    const start = () => (emitter.on('job', work('on')), subject.subscribe(work('subscribe')))
    world.as(2, start)
    const first = world.as(2, () => once(emitter, 'job'))
    for (const job of [1, 2, 3, 4]) {
      world.as(1, () => emit(job))
      await world.sleep(job === 2 ? 1 : 10)
      if (job === 2) world.crash(2)
      if (job === 3) world.restart(2)
      if (job === 3) world.as(2, start)
    }
    expect(await first).toEqual([1])
  })
  emit(5)
  expect(done).toEqual(['on 1', 'subscribe 1', 'on 4', 'subscribe 4'])
  expect(emitter.eventNames()).toEqual([])
})

it('keeps what the test subscribes to while a process emits', () =>
  simulateAsync({ peers: 2 }, async (world) => {
    const subject = new Subject<string>()
    const heard: string[] = []
    subject.pipe(groupBy(String), mergeAll()).subscribe((value) => heard.push(value))
    world.as(1, () => subject.next('a'))
    await world.sleep(0)
    world.crash(1)
    world.as(2, () => subject.next('a'))
    expect(heard).toEqual(['a', 'a'])
  }))

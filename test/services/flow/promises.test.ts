/** The forms that need promises, on the memory transport, and types. */
import { setTimeout as sleep } from 'node:timers/promises'
import { NEVER, Subject, firstValueFrom, of } from 'rxjs'
import { afterEach, beforeEach, describe, expect, expectTypeOf, it } from 'vitest'
import { z } from 'zod'
import {
  type ClusterNode,
  MemoryNetwork,
  createNode,
  defineStream,
  handle,
  iterate,
  memoryTransport,
  observe,
  oneOf,
  request,
  serve,
} from '../../../src/index.ts'
import { Numbers, Work, upTo } from './cluster.ts'
import { allowWarnings } from '../../support/warnings.ts'

let one: ClusterNode
let two: ClusterNode
beforeEach(async () => {
  const network = new MemoryNetwork()
  const config = {
    cluster: 'flow',
    peers: [1, 2].map((pid) => ({ pid, endpoint: `inproc://${pid}` })),
  }
  one = await createNode(config, 1, { transport: memoryTransport({ network, microtask: queueMicrotask }) })
  two = await createNode(config, 2, { transport: memoryTransport({ network, microtask: queueMicrotask }) })
})
afterEach(() => Promise.all([one.close(), two.close()]))

describe('iterate', () => {
  it('paces an async generator, and closes it at a break', async () => {
    const closed = new Subject<boolean>()
    const wasAborted = firstValueFrom(closed)
    let pulled = 0
    serve(two, Numbers, async function* (_, { signal }) {
      try {
        for (;;) yield pulled++
      } finally {
        closed.next(signal.aborted)
      }
    }).subscribe()
    const got = []
    for await (const value of iterate(one, oneOf(), Numbers, 0, { demand: 8 })) {
      if (got.push(value) === 30) break
      await sleep(1)
    }
    expect([got, await wasAborted]).toEqual([upTo(30), true])
    expect(pulled).toBeLessThanOrEqual(38)
  })

  it('yields the values before an error, and throws it once', async () => {
    allowWarnings(/the handler of "numbers" has failed/)
    serve(two, Numbers, async function* () {
      yield* [1, 2]
      throw new Error('broken')
    }).subscribe()
    const values = iterate(one, 2, Numbers, 0)
    expect(await Promise.all([values.next(), values.next()])).toMatchObject([
      { value: 1 },
      { value: 2 },
    ])
    await sleep(20)
    await expect(values.next()).rejects.toThrow('broken')
    expect(await values.next()).toMatchObject({ done: true })
  })

  it('cancels a quiet stream by its signal, or by return', async () => {
    serve(two, Numbers, () => NEVER).subscribe()
    await expect(
      iterate(one, 2, Numbers, 0, { signal: AbortSignal.timeout(20) }).next(),
    ).rejects.toMatchObject({ name: 'TimeoutError' })
    const values = iterate(one, 2, Numbers, 0)
    expect(await Promise.all([values.next(), values.return?.()])).toMatchObject([
      { done: true },
      { done: true },
    ])
    await expect.poll(() => two.stats().flow?.streamsServed).toBe(0)
  })
})

it.each([1, 2])('an endless stream of node %i lets timers run', async (pid) => {
  serve(pid === 1 ? one : two, Numbers, function* () {
    for (let left = 5_000_000; left > 0; left--) yield 1
  }).subscribe()
  const running = observe(one, pid, Numbers, 0).subscribe()
  await sleep(50)
  expect(running.closed).toBe(false)
  running.unsubscribe()
})

it('close waits for an offered async handler', async () => {
  const work = async () => {
    void two.close()
    return sleep(50, 7)
  }
  handle(two, Work, work, { offer: true }).subscribe()
  expect(await firstValueFrom(request(one, oneOf(), Work, 0))).toMatchObject({ pid: 2, msg: 7 })
})

it('a Standard Schema converts and types both directions', async () => {
  const Lengths = defineStream({
    name: 'lengths',
    request: z.string().transform((text) => text.length),
    value: z.number().transform(String),
  })
  serve(two, Lengths, async ({ msg }) => msg + 1).subscribe()
  // @ts-expect-error the handler must return what the schema accepts
  serve(one, Lengths, () => of('text'))
  const value = await firstValueFrom(observe(one, 2, Lengths, 'four'))
  expectTypeOf(value).toBeString()
  expect(value).toBe('5')
})

it('reports the failure of a web stream once, and also that of its cancellation', async () => {
  const errors: unknown[] = []
  const source = (isBroken: unknown) =>
    new ReadableStream<number>({
      start: (values) => (isBroken ? values.error('broken') : values.enqueue(1)),
      cancel: () => Promise.reject('not closed'),
    })
  serve(two, Numbers, ({ msg }) => source(msg), {
    failed: ({ error }) => errors.push(error),
  }).subscribe()
  await expect(firstValueFrom(observe(one, 2, Numbers, true))).rejects.toThrow('broken')
  expect(await firstValueFrom(observe(one, 2, Numbers, false))).toBe(1)
  await expect.poll(() => errors, { timeout: 10_000 }).toEqual(['broken', 'not closed'])
})

/** Async handlers whose callers have left, on the memory transport. */
import { once } from 'node:events'
import { PassThrough } from 'node:stream'
import { NEVER, Subject, finalize, firstValueFrom, switchMap } from 'rxjs'
import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import * as rx from '../../../../../src/index.ts'
import { Anything, Work, see } from '../../cluster.ts'

let one: rx.ClusterNode
let two: rx.ClusterNode
beforeEach(async () => {
  const network = new rx.MemoryNetwork()
  const peers = [1, 2].map((pid) => ({ pid, endpoint: `inproc://${pid}` }))
  const open = (pid: number) =>
    rx.createNode({ cluster: 'cancelled', peers }, pid, {
      transport: rx.memoryTransport({ network, microtask: queueMicrotask }),
    })
  one = await open(1)
  two = await open(2)
})
afterEach(() => Promise.all([one.close(), two.close()]))

const until = (check: () => void) => vi.waitFor(check, { timeout: 4_000, interval: 5 })

/** Starts a handler that ignores its signal, and cancels its call. */
async function abandonCall() {
  const runs: { signal: AbortSignal; resolve: (value: number) => void; reject: () => void }[] = []
  rx.handle(
    two,
    Work,
    (_, __, { signal }) =>
      new Promise<number>((resolve, reject) => runs.push({ signal, resolve, reject })),
    { offer: true, concurrency: 1, failed: () => undefined },
  ).subscribe()
  const call = rx.request(one, rx.oneOf(), Work, 0).subscribe()
  await until(() => expect(runs).toHaveLength(1))
  call.unsubscribe()
  await until(() => expect(runs[0]?.signal.aborted).toBe(true))
  return runs
}

it.each(['resolve', 'reject'] as const)(
  'a slot stays taken until the handler calls %s',
  async (end) => {
    const runs = await abandonCall()
    const next = firstValueFrom(rx.request(one, rx.oneOf(), Work, 0))
    await expect(firstValueFrom(rx.request(one, rx.oneOf({ key: 'a' }), Work, 0))).rejects.toThrow(
      /1 handler is still running for a caller that gave up/,
    )
    expect(runs).toHaveLength(1)
    runs[0]?.[end](1)
    await until(() => expect(runs).toHaveLength(2))
    runs[1]?.resolve(2)
    expect((await next).msg).toBe(2)
  },
)

it('close waits for a handler whose caller has left', async () => {
  const runs = await abandonCall()
  const closed = see(two.closed)
  const closing = two.close()
  await new Promise((resolve) => setTimeout(resolve, 100))
  expect(closed.values).toEqual([])
  runs[0]?.resolve(1)
  await closing
  expect(closed.values).toHaveLength(1)
})

it('a quiet Readable is destroyed when its subscriber leaves, and frees its slot', async () => {
  const sources: PassThrough[] = []
  const open = () => {
    const source = new PassThrough({ objectMode: true })
    source.write(sources.push(source))
    return source
  }
  rx.serve(two, Anything, open, { concurrency: 1 }).subscribe()
  for (const count of [1, 2]) {
    expect(await firstValueFrom(rx.observe(one, rx.oneOf(), Anything, 0))).toBe(count)
    await until(() => expect(sources.at(-1)?.destroyed).toBe(true))
  }
})

it('a quiet ReadableStream is cancelled when its subscriber leaves', async () => {
  const cancel = vi.fn()
  const open = () => new ReadableStream({ start: (controller) => controller.enqueue(1), cancel })
  rx.serve(two, Anything, open).subscribe()
  expect(await firstValueFrom(rx.observe(one, 2, Anything, 0))).toBe(1)
  await until(() => expect(cancel).toHaveBeenCalledOnce())
})

it.each(['stream', 'request'])('the error of a %s whose teardown throws is reported', async (kind) => {
  const [error, failed] = [new Error('teardown'), vi.fn()]
  const handler = vi.fn(() => NEVER.pipe(finalize(() => { throw error })))
  if (kind === 'stream') rx.serve(two, Anything, handler, { failed }).subscribe()
  else rx.handle(two, Work, handler, { offer: true, failed }).subscribe()
  const call = see(kind === 'stream' ? rx.observe(one, 2, Anything, 0) : rx.request(one, rx.oneOf(), Work, 0))
  await until(() => expect(handler).toHaveBeenCalled())
  call.subscription?.unsubscribe()
  await until(() => expect(failed.mock.calls).toMatchObject([[{ error }]]))
})

it('switchMap gets the one slot of a keyed handler that obeys its signal', async () => {
  let [running, most] = [0, 0]
  async function* feed({ msg }: rx.Envelope, { signal }: rx.HandlerContext) {
    most = Math.max(most, ++running)
    try {
      yield msg
      await once(signal, 'abort')
    } finally {
      running--
    }
  }
  rx.serve(two, Anything, feed, { concurrency: 1 }).subscribe()
  const queries = new Subject<string>()
  const seen = see(queries.pipe(switchMap((query) => rx.observe(one, rx.oneOf({ key: 'a' }), Anything, query))))
  for (const typed of [['a'], ['ab'], ['abc', 'abcd', 'abcde']]) {
    for (const query of typed) queries.next(query)
    await until(() => expect(seen.error ?? seen.values.at(-1)).toBe(typed.at(-1)))
  }
  expect(most).toBe(1)
  seen.subscription?.unsubscribe()
})

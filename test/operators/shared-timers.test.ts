import { AsyncLocalStorage } from 'node:async_hooks'
import { NEVER, VirtualTimeScheduler, filter, firstValueFrom } from 'rxjs'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { Deadlines } from '../../src/common/runtime/deadlines.ts'
import { type RequestOptions, createNode, handle, oneOf, providers, request } from '../../src/index.ts'
import { runtime } from '../../src/common/runtime/runtime.ts'
import { defaultScheduler } from '../../src/common/runtime/system.ts'
import { Work, see } from '../services/flow/cluster.ts'

it('gives the timeouts of one millisecond one timer, which ends with the last of them', () => {
  vi.useFakeTimers()
  onTestFinished(() => void vi.useRealTimers())
  const [timers, fired] = [new Deadlines(), [] as string[]]
  const start = (name: string, delayMs = 100) =>
    timers.after(defaultScheduler, delayMs, () => fired.push(name))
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

describe.each([
  ['a pid', 2],
  ['oneOf()', oneOf()],
])('requests to %s that start together', (_, target) => {
  async function askerOf() {
    const peers = [1, 2].map((pid) => ({ pid, endpoint: `inproc://shared-timers-${pid}` }))
    const [one, two] = await Promise.all([1, 2].map((pid) => createNode({ cluster: 'timers', peers }, pid)))
    onTestFinished(() => Promise.all([one!.close(), two!.close()]).then(() => undefined))
    handle(two!, Work, () => NEVER, { offer: true }).subscribe()
    await firstValueFrom(providers(one!, Work).pipe(filter((pids) => pids.length > 0)))
    return (options: RequestOptions) => request(one!, target, Work, 0, options)
  }

  it('time out in their own async contexts', async () => {
    const ask = await askerOf()
    vi.useFakeTimers({ toFake: ['Date'] })
    onTestFinished(() => void vi.useRealTimers())
    const user = new AsyncLocalStorage<string>()
    const userAtTimeout = () =>
      new Promise((resolve) => ask({ timeoutMs: 1 }).subscribe({ error: () => resolve(user.getStore()) }))
    const seen = [user.run('a', userAtTimeout), user.run('b', userAtTimeout), userAtTimeout()]
    expect(await Promise.all(seen)).toEqual(['a', 'b', undefined])
  })

  it('time out on the scheduler that they are given', async () => {
    const [ask, scheduler] = [await askerOf(), new VirtualTimeScheduler()]
    const calls = [0, 1].map(() => see(ask({ timeoutMs: 30_000, scheduler })))
    scheduler.flush()
    expect(scheduler.now()).toBe(30_000)
    await vi.waitFor(() => expect(calls.map(({ end }) => end)).toEqual(['REQUEST_TIMEOUT', 'REQUEST_TIMEOUT']))
  })
})

it('serial requests by pid share a timer, which fake timers replace and a closed node gives up', async () => {
  const peers = [1, 2].map((pid) => ({ pid, endpoint: `inproc://kept-timer-${pid}` }))
  const [one, two] = await Promise.all([1, 2].map((pid) => createNode({ cluster: 'timers', peers }, pid)))
  handle(two!, Work, ({ msg }) => (msg === 0 ? NEVER : msg)).subscribe()
  const ask = (msg: number) => request(one!, 2, Work, msg, { timeoutMs: 54_321 })
  const setTimer = vi.spyOn(runtime, 'setTimeout')
  onTestFinished(() => void (setTimer.mockRestore(), vi.useRealTimers()))
  for (const msg of [1, 2, 3]) await firstValueFrom(ask(msg))
  const kept = () => setTimer.mock.results.filter((_, at) => setTimer.mock.calls[at]?.[1] === 54_321)
  expect(kept()).toHaveLength(1)
  vi.useFakeTimers()
  const unanswered = see(ask(0))
  vi.advanceTimersByTime(54_321)
  vi.useRealTimers()
  expect(unanswered.end).toBe('REQUEST_TIMEOUT')
  await firstValueFrom(ask(4))
  await Promise.all([one!.close(), two!.close()])
  expect([kept().map(({ value }) => value['_destroyed']), one!.peers.observed]).toEqual([[true, true], false])
})

it('keeps the other timeouts of a timer if one of them throws', () => {
  vi.useFakeTimers()
  onTestFinished(() => void vi.useRealTimers())
  const [deadlines, later] = [new Deadlines(), vi.fn()]
  deadlines.after(defaultScheduler, 100, () => JSON.parse('{'))
  deadlines.after(defaultScheduler, 100, later)
  expect(() => vi.advanceTimersByTime(100)).toThrow(SyntaxError)
  vi.advanceTimersByTime(1)
  expect([later.mock.calls.length, vi.getTimerCount()]).toEqual([1, 0])
})

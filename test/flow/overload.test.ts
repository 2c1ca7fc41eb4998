/** Services that get more calls than they can answer: how many succeed, and which are shed. */
import { defer, map, retry, timer } from 'rxjs'
import { describe, expect, it } from 'vitest'
import * as rx from '../../src/index.ts'
import type { World } from '../../src/testing.ts'
import { Numbers, type On, type Seen, Work, cluster, upTo } from './cluster.ts'

const exponential = (meanMs: number) => () => -meanMs * Math.log(1 - Math.random())

/** Work that takes as long as its request says, and goes on after a cancellation as a promise does. */
function pool(on: On, pids: number[], concurrency: number) {
  const started: number[] = []
  const work = ({ msg: ms }: rx.Envelope<number>) => {
    started.push(ms)
    // oxlint-disable-next-line unicorn/no-thenable
    const promise: unknown = { then: (resolve: (value: number) => void) => void timer(ms).subscribe(resolve) }
    return promise as PromiseLike<number>
  }
  for (const pid of pids) on(pid, (node) => rx.handle(node, Work, work, { offer: true, concurrency }))
  return started
}

const ask = (on: On, pid: number, ms: number, options?: rx.DefinedRequestOptions) =>
  on(pid, (node) => rx.request(node, rx.oneOf(), Work, ms, options), 0)

/** Makes calls at an even rate. */
function offer<T>(world: World, perSecond: number, forMs: number, call: (index: number) => Seen<T>) {
  return upTo((perSecond * forMs) / 1_000).map((index) => {
    const seen = call(index)
    world.run(1_000 / perSecond)
    return seen
  })
}

const count = (calls: Seen<unknown>[], end: string) => calls.filter((one) => one.end === end).length

describe.each([1.1, 2, 10])('at %d times the capacity of 10 jobs per second', (factor) => {
  it.each([
    ['one caller, equal jobs', 1, [1, 2], () => 400, [2_000]],
    ['one provider', 3, [1], () => 200, [2_000]],
    ['many callers, varied jobs', 8, [1, 2], () => 100 + 600 * Math.random(), [2_000]],
    ['jobs with a long tail', 2, [1, 2], exponential(400), [3_000]],
    ['mixed timeouts', 2, [1, 2], () => 200 + 400 * Math.random(), [700, 2_000, 4_000]],
  ])('%s: at least 8 are answered', (_, callers, providers, jobMs, timeouts) =>
    cluster(
      (on, world) => {
        const started = pool(on, providers, 2)
        const call = (index: number) =>
          ask(on, 3 + (index % callers), jobMs(), { timeoutMs: timeouts[index % timeouts.length] })
        offer(world, 10 * factor, factor < 2 ? 45_000 : 5_000, call)
        const before = started.length
        const calls = offer(world, 10 * factor, 20_000, call)
        const runs = started.length - before
        world.run(5_000)
        expect(count(calls, 'complete')).toBeGreaterThanOrEqual(0.8 * runs)
        expect(count(calls, 'complete')).toBeGreaterThanOrEqual(160)
        expect(count(calls, 'REQUEST_TIMEOUT')).toBeLessThanOrEqual(20)
      },
      { peers: 2 + callers },
    ),
  )
})

describe('a burst', () => {
  const burst = (on: On, world: World, jobsMs: number[], timeoutMs: number) => {
    const calls = jobsMs.map((ms) => ask(on, 1, ms, { timeoutMs }))
    world.run(Math.min(timeoutMs, 20_000) + 100)
    return calls
  }
  const equal = (jobs: number, ms: number) => upTo(jobs).map((index) => ms + index / 1_000)

  it('that just fits is served completely and in order, also after one that did not', () =>
    cluster((on, world) => {
      const started = pool(on, [2], 4)
      const excess = burst(on, world, equal(100, 400), 5_000)
      expect([count(excess, 'complete'), count(excess, 'OVERLOADED')]).toEqual([48, 52])
      expect(started.splice(0)).toEqual(equal(48, 400))
      expect(excess.at(-1)?.error?.message).toMatch(/could no longer finish within 5000 ms/)
      world.run(5_000)
      expect(count(burst(on, world, equal(48, 400), 4_900), 'complete')).toBe(48)
      expect(started).toEqual(equal(48, 400))
    }))

  it.each([
    ['quick jobs after slow ones', [100, 900, 900, 900, 900, 900, 100, 100]],
    ['quick jobs after a cold start', [3_000, 100, 100, 100]],
  ])('of %s is served completely', (_, jobsMs) =>
    cluster((on, world) => {
      pool(on, [2], 1)
      expect(count(burst(on, world, jobsMs, 5_000), 'complete')).toBe(jobsMs.length)
    }),
  )

  it('without a timeout is never shed, even beside calls that are', () =>
    cluster((on, world) => {
      pool(on, [2], 1)
      const calls = upTo(60).map((index) => ask(on, 1, 400, { timeoutMs: index % 2 ? 2_000 : Infinity }))
      world.run(20_000)
      expect(count(calls.filter((_, index) => index % 2 === 0), 'complete')).toBe(30)
      expect(count(calls, 'OVERLOADED')).toBeGreaterThan(25)
    }))
})

it.each([
  ['the option', (node: rx.ClusterNode) => rx.request(node, rx.oneOf(), Work, 400, { timeoutMs: 2_000, retry: 5 })],
  ['the operator', (node: rx.ClusterNode) => rx.request(node, rx.oneOf(), Work, 400, { timeoutMs: 2_000 }).pipe(retry(5))],
])('retries by %s do not outlast an overload', (_, call) =>
  cluster(
    (on, world) => {
      pool(on, [1, 2], 2)
      const send = (index: number) => on(3 + (index % 2), call, 0)
      offer(world, 100, 6_000, send)
      offer(world, 5, 4_000, send)
      const calm = offer(world, 5, 4_000, send)
      world.run(1_000)
      expect(count(calm, 'complete')).toBe(20)
    },
    { peers: 4 },
  ),
)

it('a retry gets its turn beside a caller that keeps the queue full', () =>
  cluster((on, world) => {
    pool(on, [2], 1)
    const crowd = (node: rx.ClusterNode) =>
      rx.request(node, rx.oneOf(), Work, 10, { timeoutMs: Infinity })
    for (const _ of upTo(600)) on(1, crowd, 0)
    const retried = ask(on, 1, 10, { timeoutMs: 1_000, retry: 1 })
    world.run(2_500)
    expect(retried.end).toBe('complete')
  }))

it('streams that wait for a slot are shed before their handlers run', () =>
  cluster(
    (on, world) => {
      let runs = 0
      const work = () => defer(() => (runs++, timer(100))).pipe(map(() => 1))
      on(2, (node) => rx.serve(node, Numbers, work, { concurrency: 1 }), 500)
      const open = () => on(1, (node) => rx.observe(node, rx.oneOf(), Numbers, 0, { timeoutMs: 1_000 }), 0)
      const calls = offer(world, 100, 10_000, open)
      world.run(2_000)
      expect(count(calls, 'complete')).toBeGreaterThan(70)
      expect([runs, count(calls, 'REQUEST_TIMEOUT')]).toEqual([count(calls, 'complete'), 0])
    },
    { conditions: { delay: { kind: 'fixed', ms: 20 } } },
  ))

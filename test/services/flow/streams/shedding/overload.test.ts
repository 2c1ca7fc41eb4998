/** Services that get more calls than they can answer: how many succeed, and which are shed. */
import { defer, map, retry, timeout, timer } from 'rxjs'
import { describe, expect, it } from 'vitest'
import * as rx from '../../../../../src/index.ts'
import type { World } from '../../../../../src/testing.ts'
import { Numbers, type On, Work, cluster, upTo } from '../../cluster.ts'
import { ask, count, offer, pool } from '../../offered-load.ts'

it('workers that get a fifth more jobs than they can do keep answering, and shed the rest', () =>
  cluster((on, world) => {
    const started = pool(on, [2, 3], 2)
    const calls = offer(world, 12, 30_000, () => ask(on, 1, 400, { timeoutMs: 2_000 }))
    world.run(2_000)
    expect(started.length).toBeGreaterThan(300)
    expect([count(calls, 'complete') > 300, count(calls, 'OVERLOADED')]).toEqual([true, 360 - started.length])
    // The first misses are the evidence, and the last calls have nobody to give way to.
    expect(count(calls.slice(130, -24), 'REQUEST_TIMEOUT')).toBe(0)
  }))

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
      expect([count(excess, 'complete'), count(excess, 'REQUEST_TIMEOUT'), count(excess, 'OVERLOADED')]).toEqual([48, 4, 48])
      expect(started.splice(0)).toEqual(equal(52, 400))
      expect(excess.at(-1)?.error?.message).toMatch(/had a free slot within 5000 ms/)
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
])('retries by %s do not outlast an overload', { tags: 'slow' }, (_, call) =>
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

it('a retry gets its turn beside a caller that keeps the queue full', { tags: 'slow' }, () =>
  cluster((on, world) => {
    pool(on, [2], 1)
    const crowd = (node: rx.ClusterNode) =>
      rx.request(node, rx.oneOf(), Work, 10, { timeoutMs: Infinity })
    for (const _ of upTo(600)) on(1, crowd, 0)
    const retried = ask(on, 1, 10, { timeoutMs: 1_000, retry: 1 })
    world.run(2_500)
    expect(retried.end).toBe('complete')
  }))

it('streams that wait for a slot are shed before their handlers run', { tags: 'slow' }, () =>
  cluster(
    (on, world) => {
      let runs = 0
      const work = () => defer(() => (runs++, timer(100))).pipe(map(() => 1))
      on(2, (node) => rx.serve(node, Numbers, work, { concurrency: 1 }), 500)
      const open = () => on(1, (node) => rx.observe(node, rx.oneOf(), Numbers, 0, { timeoutMs: 1_000 }), 0)
      const calls = offer(world, 100, 10_000, open)
      world.run(2_000)
      expect(count(calls, 'complete')).toBeGreaterThan(70)
      expect([runs, count(calls.slice(100, -100), 'REQUEST_TIMEOUT')]).toEqual([1_000 - count(calls, 'OVERLOADED'), 0])
    },
    { conditions: { delay: { kind: 'fixed', ms: 20 } } },
  ))

it('a period of slow jobs does not lock the quick ones out afterwards', { tags: 'slow' }, () =>
  cluster((on, world) => {
    pool(on, [2], 4)
    offer(world, 5, 120_000, () => ask(on, 1, 4_500))
    world.run(10_000)
    const calls = upTo(300).map(() => ask(on, 1, 60))
    world.run(5_000)
    expect(count(calls, 'complete')).toBe(300)
  }))

it('slow jobs from before a pause do not shed a quick one that has waited', () =>
  cluster((on, world) => {
    pool(on, [2], 1)
    for (const ms of [2_200, 2_200]) ask(on, 1, ms)
    world.run(10_000)
    ask(on, 3, 500)
    world.run(100)
    const calls = [ask(on, 1, 100, { timeoutMs: 2_500 })]
    world.run(2_500)
    expect(count(calls, 'complete')).toBe(1)
  }))

it('a provider that vanishes under overload costs only its share', { tags: 'slow' }, () =>
  cluster((on, world) => {
    pool(on, [2, 3], 2)
    const call = () => ask(on, 1, 400, { timeoutMs: 2_000 })
    offer(world, 30, 5_000, call)
    world.partition([3], [1, 2])
    offer(world, 30, 15_000, call)
    const calls = offer(world, 30, 10_000, call)
    offer(world, 30, 2_000, call)
    expect([count(calls, 'complete') >= 48, count(calls, 'complete') + count(calls, 'OVERLOADED')]).toEqual([true, 300])
  }))

it.each([true, false])('with shed: %s, a service keeps answering or runs every call that has not expired', (shed) =>
  cluster((on, world) => {
    on(2, (node) => rx.handle(node, Work, () => timer(100), { offer: true, concurrency: 1, shed }))
    const calls = offer(world, 20, 10_000, () => ask(on, 1, 0, { timeoutMs: 1_000 }))
    expect([count(calls, 'complete') > 80, Number(world.node(1).stats().flow?.callsShed) > 0]).toEqual([shed, shed])
  }),
)

it('a stream with shed: false is never shed', () =>
  cluster(
    (on, world) => {
      on(2, (node) => rx.serve(node, Numbers, () => timer(100), { concurrency: 1, shed: false }), 500)
      offer(world, 100, 3_000, () => on(1, (node) => rx.observe(node, rx.oneOf(), Numbers, 0, { timeoutMs: 1_000 }), 0))
      expect(world.node(1).stats().flow?.callsShed).toBe(0)
    },
    { conditions: { delay: { kind: 'fixed', ms: 20 } } },
  ))

describe.each([1.2, 10])('at %d times the capacity', (load) => {
  const Page = rx.defineRequest({ name: 'page', request: Work.request, reply: Work.reply })
  it.each(['an RxJS timeout', 'a gateway', 'a gateway with signal'])('callers behind %s get four fifths of it', { tags: 'slow' }, (kind) =>
    cluster((on, world) => {
      pool(on, [3], 2)
      const inner = (node: rx.ClusterNode, signal?: AbortSignal) => rx.request(node, rx.oneOf(), Work, 100, { signal }).pipe(map(() => 1))
      on(2, (node) => rx.handle(node, Page, (_, __, { signal }) => inner(node, kind === 'a gateway' ? undefined : signal), { offer: true }))
      const call = () =>
        on<unknown>(1, (node) => (kind === 'an RxJS timeout' ? inner(node).pipe(timeout(1_000)) : rx.request(node, rx.oneOf(), Page, 0, { timeoutMs: 1_000 })), 0)
      offer(world, 20 * load, load < 2 ? 7_000 : 2_000, call)
      const calls = offer(world, 20 * load, 3_000, call)
      offer(world, 20 * load, 1_000, call)
      expect(count(calls, 'complete')).toBeGreaterThanOrEqual(48)
    }),
  )
})

it('the overload of one service sheds no call of another', () =>
  cluster((on, world) => {
    const Other = rx.defineRequest({ name: 'other', request: Work.request, reply: Work.reply })
    pool(on, [2], 1)
    on(2, (node) => rx.handle(node, Other, () => timer(98), { offer: true, concurrency: 1 }))
    const other = () => on(1, (node) => rx.request(node, rx.oneOf(), Other, 0, { timeoutMs: 1_000 }), 0)
    upTo(8).forEach(other)
    const calls = offer(world, 10, 6_000, () => (ask(on, 1, 300, { timeoutMs: 1_000 }), other()))
    world.run(1_000)
    expect([count(calls, 'complete'), Number(world.node(1).stats().flow?.callsShed) > 0]).toEqual([60, true])
  }))

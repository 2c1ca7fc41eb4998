/** Services that get more calls than they can answer: how many succeed, and which are shed. */
import { defer, map, retry, timer } from 'rxjs'
import { describe, expect, it } from 'vitest'
import * as rx from '../../../../src/index.ts'
import type { World } from '../../../../src/testing.ts'
import { Numbers, type On, Work, cluster, upTo } from '../cluster.ts'
import { ask, count, offer, pool } from '../offered-load.ts'

it('workers that get a fifth more jobs than they can do keep answering, and shed the rest', () =>
  cluster((on, world) => {
    const started = pool(on, [2, 3], 2)
    const calls = offer(world, 12, 30_000, () => ask(on, 1, 400, { timeoutMs: 2_000 }))
    world.run(2_000)
    expect(started.length).toBeGreaterThan(300)
    expect([count(calls, 'complete'), count(calls, 'OVERLOADED')]).toEqual([started.length, 360 - started.length])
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

it('a period of slow jobs does not lock the quick ones out afterwards', () =>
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

it('a provider that vanishes under overload costs only its share', () =>
  cluster((on, world) => {
    pool(on, [2, 3], 2)
    const call = () => ask(on, 1, 400, { timeoutMs: 2_000 })
    offer(world, 30, 5_000, call)
    world.partition([3], [1, 2])
    offer(world, 30, 15_000, call)
    const calls = offer(world, 30, 10_000, call)
    world.run(2_000)
    expect([count(calls, 'complete') >= 48, count(calls, 'complete') + count(calls, 'OVERLOADED')]).toEqual([true, 300])
  }))

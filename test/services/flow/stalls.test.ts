/** What a node does when it wakes from a stall, or returns from an outage. */
import * as t from 'io-ts'
import { Subject, of } from 'rxjs'
import { expect, it } from 'vitest'
import * as rx from '../../../src/index.ts'
import type { World } from '../../../src/testing.ts'
import { Numbers, type On, Work, cluster, upTo } from './cluster.ts'

const Counts = rx.defineTopic({ name: 'counts', value: t.number, retain: 1 })

function worker(on: On, pid: number): number[] {
  const started: number[] = []
  const work = ({ msg }: { msg: number }) => of(started.push(msg))
  on(pid, (node) => rx.handle(node, Work, work, { offer: true }), 500)
  return started
}

const call = (on: On, pid: number, value: number, timeoutMs = 5_000) =>
  on(pid, (node) => rx.request(node, rx.oneOf(), Work, value, { timeoutMs }))

function follow(on: On, world: World, pid: number) {
  const map = world.as(pid, (node) => rx.retainedMap(node, Counts))
  on(pid, () => map, 500)
  return map
}

it.each([3_500, 9_000, 20_000, 60_000])('a call that fails in a pause of %i never starts', (ms) =>
  cluster((on, world) => {
    const started = worker(on, 2)
    call(on, 1, 1)
    world.pause(2)
    const failed = call(on, 1, 2, 2_000)
    world.run(ms)
    world.resume(2)
    world.run(3_000)
    call(on, 1, 3)
    expect([failed.error !== undefined, started]).toEqual([true, [1, 3]])
  }),
)

it('a paused process reads what arrived before its connection broke', () =>
  cluster((on, world) => {
    const { values } = on(2, (node) => node.inbox)
    world.pause(2)
    world.as(1, (node) => node.outbox.next({ pid: 2, msg: 'early' }))
    world.run(100)
    world.partition([1], [2])
    world.run(60_000)
    world.resume(2)
    world.run(100)
    expect(values).toMatchObject([{ msg: 'early' }])
  }))

it('calls whose caller still waits start in their order', () =>
  cluster((on, world) => {
    const started = worker(on, 2)
    call(on, 1, 0)
    world.pause(2)
    for (const value of [1, 2, 3]) call(on, 1, value, value === 2 ? 100 : 30_000)
    world.run(4_000)
    world.resume(2)
    call(on, 1, 4)
    world.run(500)
    expect(started).toEqual([0, 1, 3, 4])
  }))

it('calls, streams and offers survive when all nodes are suspended together', () =>
  cluster((on, world) => {
    const [started, ticks] = [worker(on, 2), new Subject<number>()]
    for (const pid of world.pids) follow(on, world, pid)
    on(2, (node) => rx.serve(node, Numbers, () => ticks))
    const options = { followKey: true }
    const stream = on(1, (node) => rx.observe(node, rx.oneOf({ key: 'a' }), Numbers, 0, options))
    const offers = on(1, (node) => rx.providers(node, Work))
    world.pause(2)
    const waiting = call(on, 1, 1, 120_000)
    for (const pid of [1, 3]) world.pause(pid)
    world.run(60_000)
    for (const pid of world.pids) world.resume(pid)
    world.run(1_000)
    world.as(2, () => ticks.next(7))
    world.run(100)
    expect([started, waiting.end]).toEqual([[1], 'complete'])
    expect([stream.values, stream.end, offers.values]).toEqual([[7], 'open', [[2]]])
  }))

it.each([
  ['a long pause', 20_000, 0],
  ['a pause that ends before it is lost', 9_000, 0],
  ['a long pause, on a slow link', 20_000, 100_000],
])('after %s, a map is incomplete until it has what it missed', (_, pauseMs, bandwidth) =>
  cluster((on, world) => {
    const [, map] = world.pids.map((pid) => follow(on, world, pid))
    if (bandwidth > 0) world.inject(`bandwidth ${bandwidth}`)
    world.pause(2)
    world.run(pauseMs - 100)
    world.as(3, (node) => upTo(3_000).forEach((at) => rx.publishOne(node, Counts, `${at}`, at)))
    world.run(100)
    world.resume(2)
    expect(world.as(2, () => map!.complete)).toBe(false)
    expect(world.runUntil(() => world.as(2, () => map!.complete), 10_000)).toBe(true)
    expect(map!.values.size).toBe(3_000)
  }),
)

it('a node that wakes serves at once, although a peer has died meanwhile', () =>
  cluster((on, world) => {
    worker(on, 2)
    const [, map] = world.pids.map((pid) => follow(on, world, pid))
    world.pause(2)
    world.crash(3)
    world.run(20_000)
    world.resume(2)
    const answer = call(on, 1, 1)
    world.run(500)
    expect([answer.end, world.as(2, () => map!.complete)]).toEqual(['complete', false])
  }))

it.each([1_000, 5_000])(
  'it does not wait for a peer that has closed %i ms into the stall',
  (afterMs) =>
    cluster((on, world) => {
      worker(on, 2)
      for (const pid of world.pids) follow(on, world, pid)
      world.pause(2)
      world.run(afterMs)
      world.as(3, (node) => void node.close())
      world.run(20_000)
      const offers = on(1, (node) => rx.providers(node, Work))
      world.resume(2)
      world.run(2_500)
      expect(offers.values).toEqual([[], [2]])
    }),
)

it.each([
  ['a third node pauses at the heal', 'heal; pause 3'],
  ['the map has much to fetch', 'heal; bandwidth 50000 1>4'],
])('a service answers once its link is up after a partition, although %s', (_, heal) =>
  cluster(
    (on, world) => {
      worker(on, 4)
      const maps = world.pids.map((pid) => follow(on, world, pid))
      world.partition([1, 2], [3, 4])
      world.run(15_000)
      world.as(1, (node) => upTo(5_000).forEach((at) => rx.publishOne(node, Counts, `${at}`, at)))
      world.run(1_000)
      world.inject(heal)
      world.runUntil(() => world.node(2).links.value.get(4)?.state === 'up', 20_000)
      const answer = call(on, 2, 1)
      world.run(200)
      expect(answer.end).toBe('complete')
      world.inject('resume 3')
      world.run(30_000)
      expect(maps.map(({ values }) => values.size)).toEqual([5_000, 5_000, 5_000, 5_000])
    },
    { peers: 4 },
  ),
)

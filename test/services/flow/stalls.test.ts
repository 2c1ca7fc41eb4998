/** What a node does when it wakes from a stall, or returns from an outage. */
import * as t from 'io-ts'
import { Subject, of, tap } from 'rxjs'
import { expect, it } from 'vitest'
import * as rx from '../../../src/index.ts'
import type { World } from '../../../src/testing.ts'
import { collectWarnings } from '../../habits/kit.ts'
import { onBus } from './bus/on-bus.ts'
import { Numbers, type On, Work, cluster } from './cluster.ts'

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
  ['a long pause', 0, 20_000],
  ['a short pause that follows a partition', 5_500, 7_000],
])('after %s, a node offers its services only with what it has missed', (_, cutMs, pauseMs) =>
  cluster((on, world) => {
    worker(on, 2)
    const [, map] = world.pids.map((pid) => follow(on, world, pid))
    if (cutMs > 0) world.partition([1, 3], [2])
    world.run(cutMs)
    world.pause(2)
    world.run(pauseMs)
    world.heal()
    world.as(3, (node) => rx.publishOne(node, Counts, 'a', 7))
    const known: unknown[] = []
    const offers = (node: rx.ClusterNode) => rx.providers(node, Work)
    on(1, (node) => offers(node).pipe(tap(() => known.push(map!.values.get('a')))))
    world.resume(2)
    if (cutMs === 0) expect(world.as(2, () => map!.complete)).toBe(false)
    world.run(4_000)
    expect([known, map!.complete]).toEqual([[undefined, 7], true])
  }),
)

it('it waits 5 s for a peer that has died meanwhile', () =>
  cluster((on, world) => {
    worker(on, 2)
    for (const pid of world.pids) follow(on, world, pid)
    world.pause(2)
    world.crash(3)
    world.run(20_000)
    const offers = on(1, (node) => rx.providers(node, Work))
    world.resume(2)
    world.run(4_900)
    expect(offers.values).toEqual([[]])
    world.run(200)
    expect([offers.values, call(on, 1, 1).end]).toEqual([[[], [2]], 'complete'])
  }))

it('a service that ends while the node catches up is not offered again', () =>
  cluster((on, world) => {
    const service = on(2, (node) => rx.handle(node, Work, () => of(1), { offer: true }))
    for (const pid of world.pids) follow(on, world, pid)
    world.pause(2)
    world.crash(3)
    world.run(20_000)
    const offers = on(1, (node) => rx.providers(node, Work))
    world.resume(2)
    world.run(3_000)
    world.as(2, () => service.subscription!.unsubscribe())
    world.run(5_000)
    expect(offers.values).toEqual([[]])
  }))

it('it warns once if it serves without having caught up', () => {
  const warnings = collectWarnings()
  cluster((on, world) => {
    for (const pid of world.pids) follow(on, world, pid)
    world.pause(2)
    world.crash(3)
    world.run(20_000)
    world.resume(2)
    world.run(20_000)
  })
  expect(warnings).toEqual([
    expect.stringMatching(/node 2 .* not caught up .* 5000 ms \(no answer from 3\)/),
  ])
})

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
  ['all peers', 3, []],
  ['its only peer, which catches up too,', 2, []],
  ['one of two peers', 3, [3]],
])('a node that was cut off has what it missed when %s can call it again', (_, peers, crashed) =>
  cluster(
    (on, world) => {
      worker(on, 2)
      const [, map] = world.pids.map((pid) => follow(on, world, pid))
      world.partition(
        world.pids.filter((pid) => pid !== 2),
        [2],
      )
      world.run(15_000)
      for (const pid of crashed) world.crash(pid)
      world.as(1, (node) => rx.publishOne(node, Counts, 'a', 7))
      const [known, offeredMs]: unknown[][] = [[], []]
      let backMs = 0
      const note = () => known!.push(map!.values.get('a')) && offeredMs!.push(world.nowMs - backMs)
      on(1, (node) => rx.providers(node, Work).pipe(tap(note)))
      on(1, (node) =>
        node.links.pipe(
          tap((links) => (backMs ||= links.get(2)?.state === 'up' ? world.nowMs : 0)),
        ),
      )
      world.heal()
      world.run(15_000)
      expect(known).toEqual([undefined, 7])
      expect(offeredMs![1]).toBeLessThan(2_500)
    },
    { peers },
  ),
)

it('a node that has kept a peer goes on offering when another one is back', () =>
  cluster((on, world) => {
    worker(on, 2)
    for (const pid of world.pids) follow(on, world, pid)
    const offers = on(1, (node) => rx.providers(node, Work))
    world.partition([1, 2], [3])
    world.run(15_000)
    world.heal()
    world.run(10_000)
    expect(offers.values).toEqual([[2]])
  }))

it('a node without retained topics withdraws nothing after an outage', () =>
  cluster((on, world) => {
    worker(on, 2)
    const offers = on(2, (node) => rx.providers(node, Work))
    world.partition([1, 3], [2])
    world.run(15_000)
    world.heal()
    world.run(10_000)
    expect(offers.values).toEqual([[2]])
  }))

it.each([15_000, 40_000])(
  'on a bus, a node that was cut off for %i ms serves with what it has missed', { tags: 'slow' },
  (ms) =>
    onBus((on, world) => {
      const [, map] = [1, 2, 3].map((pid) => follow(on, world, pid))
      on(
        2,
        (node) =>
          rx.handle(node, Work, () => of(map!.values.get('many/499') ?? -1), { offer: true }),
        10_000,
      )
      const own = on(2, (node) => rx.providers(node, Work))
      world.partition([1, 3, 4, 5], [2])
      world.run(ms)
      world.as(1, (node) => {
        for (let at = 0; at < 500; at++) rx.publishOne(node, Counts, `many/${at}`, 7)
      })
      world.run(1_000)
      const answer = call(on, 1, 0, 30_000)
      world.heal()
      world.inject('delay 20ms')
      world.run(20_000)
      expect(answer.values).toMatchObject([{ msg: 7 }])
      expect(own.values).toEqual([[2], [], [2]])
    }),
)

/** `whenShared`: a writer waits until the followers of a subject have its write. */
import { map } from 'rxjs'
import { describe, expect, it, onTestFinished } from 'vitest'
import { z } from 'zod'
import * as rx from '../../../../src/index.ts'
import { flowOf } from '../../../../src/services/flow/flow.ts'
import type { SimulationOptions, World } from '../../../../src/testing.ts'
import { allowWarnings } from '../../../support/warnings.ts'
import { AnyNews, type On, cluster, publishAny, upTo } from '../cluster.ts'
import { withBus } from '../simulated-bus.ts'

const Seats = rx.defineTopic({ name: 'seats', value: z.unknown(), retain: 1, retainBytes: 20_000_000 })
const KB = 'x'.repeat(1_000)

/** Node 1 writes, unless another pid is given. */
function tools(on: On, world: World) {
  const maps = new Map<number, ReadonlyMap<string, unknown>>()
  const follow = (pid: number, pattern = '>') => {
    const live = world.as(pid, (node) => rx.retainedMap(node, Seats, pattern))
    on(pid, () => live, 1_000)
    maps.set(pid, live.values)
    return live.values
  }
  const write = (subject: string, value: unknown, pid = 1) =>
    world.as(pid, (node) => rx.publishOne(node, Seats, subject, value))
  /** Notes the result, and what each map has at that moment. */
  const begin = (subject: string, timeoutMs?: number) => {
    const withValues = map((isShared) => [isShared, ...[...maps.values()].map((one) => one.get(subject))])
    return on(1, (node) => rx.whenShared(node, Seats, subject, { timeoutMs }).pipe(withValues), 0)
  }
  const wait = (subject: string, timeoutMs?: number) => {
    const seen = begin(subject, timeoutMs)
    world.runUntil(() => seen.end !== 'open', 60_000)
    expect([seen.end, seen.values.length]).toEqual(['complete', 1])
    return seen.values[0]
  }
  return { on, world, follow, write, begin, wait }
}

describe.each(['all to all', 'on a bus', 'on a bus with a roster'])('%s', (kind) => {
  function run(body: (all: ReturnType<typeof tools>) => void, limits: SimulationOptions['limits'] = {}) {
    if (kind !== 'all to all') withBus({ hasRoster: kind.endsWith('roster') })
    const lazy = kind === 'on a bus' ? ({ connect: 'lazy', idleMs: 400 } as const) : {}
    cluster((on, world) => body(tools(on, world)), { limits: { ...lazy, ...limits } })
  }

  it('waits for the first write of a node, for a later one, and for a tombstone', () =>
    run(({ world, follow, write, wait }) => {
      follow(2)
      follow(3)
      write('a', 1)
      expect(wait('a')).toEqual([true, 1, 1])
      write('a', 2)
      const startMs = world.nowMs
      expect(wait('a')).toEqual([true, 2, 2])
      expect(world.nowMs - startMs).toBeLessThan(10)
      world.as(1, (node) => rx.clearRetained(node, Seats, 'a'))
      expect(wait('a')).toEqual([true, undefined, undefined])
    }))

  it('waits behind a backlog of another topic', () =>
    run(({ on, world, follow, write, wait }) => {
      follow(2)
      on(2, (node) => rx.listen(node, AnyNews), 500)
      world.inject('bandwidth 2000000 1>2')
      for (const round of upTo(3)) {
        world.as(1, (node) => upTo(100).forEach(() => rx.publishOne(node, AnyNews, 'photo', KB.repeat(10))))
        write('a', round)
        expect(wait('a')).toEqual([true, round])
      }
    }))

  it('waits for a thousand writes with few streams, although most were dropped', { tags: 'slow' }, () =>
    run(
      ({ on, world, follow, write, begin }) => {
        follow(2)
        const letters = on(1, (node) => node.deadLetters).values
        const waits = upTo(1_000).map((id) => (write(`s${id}`, id), begin(`s${id}`)))
        world.runUntil(() => waits.every(({ end }) => end !== 'open'), 10_000)
        expect(waits.map(({ values }) => values)).toEqual(upTo(1_000).map((id) => [[true, id]]))
        expect(letters.length).toBeGreaterThan(500)
      },
      { topicBufBytes: 5_000, maxStreams: 4 },
    ))

  it('takes a later write of another node for its own', () =>
    run(({ world, follow, write, wait }) => {
      follow(2)
      write('a', 'early')
      world.run(1_000)
      write('a', 'late', 2)
      expect(wait('a')).toEqual([true, 'late'])
    }))

  it('does not wait for a node that follows other subjects, retains nothing, or has crashed', () =>
    run(({ on, world, follow, write, wait }) => {
      follow(2, 'b')
      on(2, (node) => rx.listen(node, { ...Seats, retain: undefined }, 'c'))
      on(3, (node) => rx.listen(node, { ...Seats, retain: undefined }), 1_000)
      write('a', 1)
      expect(wait('a')).toEqual([true, undefined])
      write('b', 1)
      world.crash(2)
      expect(wait('b', Infinity)?.[0]).toBe(true)
    }))

  it('emits false at the timeout while a follower is frozen, and true once it is back', () =>
    run(({ world, follow, write, begin, wait }) => {
      follow(2)
      write('a', 1)
      wait('a')
      world.pause(2)
      write('a', 2)
      const [patient, startMs] = [begin('a'), world.nowMs]
      expect([wait('a', 300), world.nowMs - startMs]).toEqual([[false, 1], 300])
      world.resume(2)
      world.run(500)
      expect(patient.values).toEqual([[true, 2]])
    }))
})

it('emits false for each subject whose latest write was refused, until it is written again', () =>
  cluster((on, world) => {
    const { follow, write, wait } = tools(on, world)
    follow(2)
    for (const subject of ['a', 'b', 'c']) write(subject, 1)
    for (const subject of ['a', 'b', 'new']) world.as(1, (node) => publishAny(node, Seats, subject, new Set()))
    write('c', 2)
    const results = ['a', 'b', 'new', 'never', 'c'].map((subject) => wait(subject)?.[0])
    expect(results).toEqual([false, false, false, false, true])
    write('a', 3)
    expect(wait('a')).toEqual([true, 3])
  }))

it('emits false for a value that alone exceeds retainBytes', () => {
  allowWarnings(/alone exceeds retainBytes/)
  const Small = { ...Seats, retainBytes: 5_000 }
  cluster((on, world) => {
    for (const value of ['small', KB.repeat(5)]) world.as(1, (node) => rx.publishOne(node, Small, 'a', value))
    expect(on(1, (node) => rx.whenShared(node, Small, 'a')).values).toEqual([false])
  })
})

it('keeps what a follower has answered, which that follower may then stop owing', () =>
  cluster(
    (on, world) => {
      const { follow, write, wait } = tools(on, world)
      const own = follow(1, 'a')
      const heard = on(1, (node) => rx.listen(node, Seats, 'a')).values
      follow(2)
      write('a', 'mine')
      world.run(1_000)
      // The write of node 2 is dropped, and the notice of that drop stays in its queue.
      const { publishers, mesh } = flowOf('test', world.node(2))
      const queue = publishers.queueOf(mesh.peers.get(1)!.association!)!
      Object.assign(queue, { push: () => false })
      write('a', 'theirs', 2)
      expect(wait('a')?.[0]).toBe(true)
      world.as(2, (node) => void node.close())
      world.run(10_000)
      expect([own.get('a'), heard.map(({ msg }) => msg)]).toEqual(['theirs', ['mine', 'theirs']])
    },
    { peers: 2 },
  ))

it('emits false when its node closes, and on a closed node', () =>
  cluster((on, world) => {
    const { follow, write, begin, wait } = tools(on, world)
    follow(2)
    write('a', 1)
    wait('a')
    world.pause(2)
    write('a', 2)
    const late = world.as(1, (node) => rx.whenShared(node, Seats, 'a'))
    const waiting = begin('a', Infinity)
    world.as(1, (node) => void node.close())
    world.run(100)
    expect([waiting.values, on(1, () => late).values]).toEqual([[[false, 1]], [false]])
  }))

it('refuses a pattern, a topic without retain and a wrong timeout', () =>
  cluster((_, world) => {
    const node = world.node(1)
    expect(() => rx.whenShared(node, Seats, 'a.*')).toThrow('subject: expected a subject')
    expect(() => rx.whenShared(node, AnyNews, 'a')).toThrow('topic "news" has no retain')
    expect(() => rx.whenShared(node, Seats, 'a', { timeoutMs: -1 })).toThrow('timeoutMs: expected')
  }))

it('can be awaited', async () => {
  const peers = [1, 2].map((pid) => ({ pid, endpoint: `inproc://when-shared-${pid}` }))
  const [writer, reader] = await Promise.all([rx.createNode({ peers }, 1), rx.createNode({ peers }, 2)])
  onTestFinished(async () => void (await Promise.all([writer.close(), reader.close()])))
  const seats = rx.retainedMap(reader, Seats)
  seats.subscribe()
  await new Promise((ready) => writer.ready().subscribe(ready))
  await new Promise((complete) => seats.whenComplete().subscribe(complete))

  rx.publishOne(writer, Seats, 'a', 'taken')
  expect([await rx.whenShared(writer, Seats, 'a', { timeoutMs: Infinity }), seats.values.get('a')]).toEqual([true, 'taken'])
})

it('waits for a follower whose connection was only reset', () =>
  cluster((on, world) => {
    const { follow, write, wait } = tools(on, world)
    follow(2)
    write('a', 1)
    wait('a')
    world.inject('delay 10ms; reset 1-2')
    world.run(15)
    write('a', 2)
    expect(wait('a')).toEqual([true, 2])
  }))

it.each([
  [undefined, 300],
  [100, 100],
])('with the timeout %s, the survivor of two gets true after %i ms, and later at once', (timeoutMs, waitMs) =>
  cluster((on, world) => {
    const { follow, write, wait } = tools(on, world)
    follow(2)
    write('a', 1)
    wait('a')
    world.crash(2)
    write('a', 2)
    for (const expectedMs of [waitMs, 0]) {
      const startMs = world.nowMs
      expect(wait('a', timeoutMs)?.[0]).toBe(true)
      expect(Math.abs(world.nowMs - startMs - expectedMs)).toBeLessThan(20)
      world.run(300)
    }
  }),
)

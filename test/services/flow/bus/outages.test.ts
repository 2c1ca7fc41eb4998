/** While its own server is away, a node loses no peer, with or without a roster. */
import { NEVER, finalize, interval, of, take } from 'rxjs'
import { describe, expect, it } from 'vitest'
import * as rx from '../../../../src/index.ts'
import { flowOf } from '../../../../src/services/flow/flow.ts'
import type { SimulationOptions, World } from '../../../../src/testing.ts'
import { News, type On, Online, Work, cluster, upTo } from '../cluster.ts'
import { withBus } from '../simulated-bus.ts'

const Counts = rx.defineTopic({ name: 'counts', value: News.value, retain: 1 })

describe.each([
  ['is down, with a roster', true, true, {}],
  ['is down, without a roster', false, true, {}],
  ['hangs, without a roster', false, false, {}],
  ['hangs, with lazy sessions', false, false, { connect: 'lazy', idleMs: 2_000 }],
] as const)('while the server %s', (_, hasRoster, isKnown, limits) => {
  /** `outage` stops the server, runs `during`, starts the server after `ms`, and runs `after`. */
  type Outage = (ms: number, during?: () => void, after?: () => void, restMs?: number) => void

  function run(body: (on: On, world: World, outage: Outage) => void) {
    const server = withBus({ hasRoster, isOnHosts: true })
    cluster(
      (on, world) => {
        world.run(1_000)
        body(on, world, (ms, during, after, restMs = 15_000) => {
          Object.assign(server, { isDown: isKnown, drops: () => true })
          world.partition([1], [2], [3])
          const endMs = world.nowMs + ms
          during?.()
          world.run(endMs - world.nowMs)
          Object.assign(server, { isDown: false, drops: () => false })
          world.heal()
          for (const pid of world.pids.filter((one) => world.alive(one))) world.as(pid, () => server.reconnect(pid))
          after?.()
          world.run(restMs)
        })
      },
      { limits: limits as SimulationOptions['limits'] },
    )
  }

  function candidates(on: On, world: World) {
    const events: string[] = []
    for (const pid of world.pids) {
      const job = () => (events.push(`start ${pid}`), NEVER.pipe(finalize(() => events.push(`end ${pid}`))))
      on(pid, (node) => rx.onOneNode(node, 'job', job), 500)
    }
    return events
  }

  it.each([15_000, 100_000])('for %i ms, no job, offer or presence entry moves, and no message is lost', (ms) =>
    run((on, world, outage) => {
      const events = candidates(on, world)
      for (const pid of world.pids) {
        on(pid, (node) => of(pid).pipe(rx.track(node, Online, 'n')))
        on(pid, (node) => rx.handle(node, Work, () => pid, { offer: true }))
      }
      const lists = on(3, (node) => rx.presenceList(node, Online))
      const offers = on(3, (node) => rx.providers(node, Work))
      const heard = on(2, (node) => rx.listen(node, News), 500)
      on(1, (node) => interval(500).pipe(take(ms / 500), rx.publish(node, News, 'a')), 1_100)
      outage(ms)
      expect([events, lists.values.length, offers.values]).toEqual([['start 1'], 1, [[1, 2, 3]]])
      expect(heard.values.map(({ msg }) => msg)).toEqual(upTo(ms / 500))
    }),
  )

  it.each([7_000, 30_000])('for %i ms, a call that fails meanwhile does not start afterwards', (ms) =>
    run((on, _world, outage) => {
      const started: number[] = []
      on(2, (node) => rx.handle(node, Work, ({ msg }) => started.push(msg), { offer: true }))
      const call = (value: number) => on(1, (node) => rx.request(node, rx.oneOf(), Work, value, { timeoutMs: 1_000 }), 500)
      call(1)
      outage(ms, () => call(2))
      call(3)
      expect(started).toEqual([1, 3])
    }))

  it.each([0, 20_000])("a node's first messages, published after %i ms, wait for their listeners", (ms) =>
    run((on, world, outage) => {
      const heard = on(2, (node) => rx.listen(node, News), 500)
      outage(40_000, () => {
        world.run(ms)
        world.as(1, (node) => rx.publishOne(node, News, 'a', 1))
      })
      expect(heard.values).toMatchObject([{ msg: 1 }])
    }))

  it('a new listener is ready only once the publishers know it', () =>
    run((on, world, outage) => {
      on(1, (node) => interval(100).pipe(rx.publish(node, News, 'a')))
      on(2, (node) => rx.synced(node), 500)
      let readyMs = 0
      const startMs = world.nowMs
      outage(20_000, () => on(2, (node) => rx.listen(node, News, '>', { ready: () => (readyMs = world.nowMs) })))
      expect(readyMs - startMs).toBeGreaterThanOrEqual(20_000)
    }))

  it.each([0, 20_000])('a job that is new after %i ms waits, and then starts on one node', (ms) =>
    run((on, world, outage) => {
      let events: string[] = []
      outage(30_000, () => {
        world.run(ms)
        events = candidates(on, world)
      })
      expect(events).toHaveLength(1)
    }))

  it('a first call by key does not take the key from its owner', () =>
    run((on, world, outage) => {
      const offer = (pid: number) => on(pid, (node) => rx.handle(node, Work, () => pid, { offer: true }))
      const ask = (key: number) => on(1, (node) => rx.request(node, rx.oneOf({ key: `${key}` }), Work, 0, { timeoutMs: 30_000 }), 0)
      offer(2)
      let calls: ReturnType<typeof ask>[] = []
      outage(15_000, () => {
        offer(1)
        world.run(5_000)
        calls = upTo(20).map(ask)
      })
      const later = upTo(20).map(ask)
      world.run(100)
      expect(new Set(later.map(({ values }) => values[0]?.pid))).toEqual(new Set([1, 2]))
      expect(calls.map(({ values }) => values[0]?.pid)).toEqual(later.map(({ values }) => values[0]?.pid))
    }))

  it('a presence is read at once, with the last entries', () =>
    run((on, world, outage) => {
      // Node 3 uses no services, and so has no records to wait for.
      for (const pid of [1, 2]) on(pid, (node) => of(pid).pipe(rx.track(node, Online, 'n')), 500)
      outage(20_000, () => {
        world.run(15_000)
        expect(on(1, (node) => rx.presenceList(node, Online), 1).values[0]).toHaveLength(2)
      })
    }))

  it('a map is incomplete after some seconds, until it has what it missed', () =>
    run((on, world, outage) => {
      const map = world.as(1, (node) => rx.retainedMap(node, Counts))
      on(1, () => map)
      on(2, (node) => rx.retainedMap(node, Counts), 1_000)
      outage(30_000, () => {
        world.as(2, (node) => rx.publishOne(node, Counts, 'a', 1))
        world.run(9_000)
        expect(world.as(1, () => map.complete)).toBe(false)
      })
      expect(world.as(1, () => [map.complete, map.values.get('a')])).toEqual([true, 1])
    }))

  it('a node that closes just afterwards delivers the messages that have waited', () =>
    run((on, world, outage) => {
      const heard = on(2, (node) => rx.listen(node, News), 500)
      on(1, (node) => rx.synced(node), 500)
      const publish = () => {
        world.run(10_000)
        world.as(1, (node) => rx.publishOne(node, News, 'a', 1))
      }
      const close = () => {
        const { mesh } = flowOf('test', world.node(1))
        world.runUntil(() => !mesh.lacksServer, 2_000)
        world.as(1, (node) => void node.close())
      }
      outage(20_000, publish, close)
      expect(heard.values).toHaveLength(1)
    }))

  it('a node without queued messages closes at once afterwards, although a peer has died', () =>
    run((on, world, outage) => {
      for (const pid of world.pids) on(pid, (node) => of(pid).pipe(rx.track(node, Online, 'n')), 500)
      outage(8_000, () => world.crash(3), undefined, 3_000)
      expect(on(1, (node) => (void node.close(), node.closed), 500).end).toBe('complete')
    }))

  it('again and again, a dead peer is still lost', () =>
    run((on, world, outage) => {
      const events = candidates(on, world)
      world.crash(1)
      for (const _ of upTo(3)) outage(4_000, undefined, undefined, 6_000)
      expect(events).toContain('start 2')
    }))

  it('a peer that dies meanwhile is lost afterwards, and its job moves', () =>
    run((on, world, outage) => {
      const events = candidates(on, world)
      outage(20_000, () => world.crash(1))
      expect(events.filter((one) => one.startsWith('start'))).toEqual(['start 1', 'start 2'])
    }))
})

it('without a roster, the messages are kept for a paused listener', () => {
  withBus({ isOnHosts: true })
  cluster(
    (on, world) => {
      on(1, (node) => node.deadLetters)
      const heard = on(2, (node) => rx.listen(node, News), 500)
      on(1, (node) => interval(500).pipe(take(60), rx.publish(node, News, 'a')), 1_000)
      world.pause(2)
      world.run(25_000)
      world.resume(2)
      world.run(10_000)
      expect(heard.values.map(({ msg }) => msg)).toEqual(upTo(60))
    },
  )
})

it.each([
  ['a pause', 'pause 2', 'resume 2', false],
  ['a pause on a bus', 'pause 2', 'resume 2', true],
])('a standby does not start the job when it returns from %s', (_, fault, end, isOnBus) => {
  if (isOnBus) withBus({ isOnHosts: true })
  cluster((on, world) => {
    const starts: number[] = []
    for (const pid of world.pids) on(pid, (node) => rx.onOneNode(node, 'job', () => (starts.push(pid), NEVER)), 500)
    world.inject(fault)
    world.run(20_000)
    world.inject(end)
    world.run(15_000)
    expect(starts).toEqual([1])
  })
})

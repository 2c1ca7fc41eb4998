/** The directory and topics on a bus, with lazy sessions. */
import * as t from 'io-ts'
import { BehaviorSubject, NEVER, Subject, mergeMap, of, range, switchMap } from 'rxjs'
import { expect, it } from 'vitest'
import * as rx from '../../../../src/index.ts'
import type { World } from '../../../../src/testing.ts'
import { AnyNews, News, Numbers, Online, Work, cluster, upTo, viewOf } from '../cluster.ts'
import { withBus } from '../simulated-bus.ts'
import { onBus } from './on-bus.ts'

const Fanned = rx.defineTopic({ name: 'fan out.ü', value: t.unknown, via: 'bus' })

const sessions = (world: World) =>
  world.pids
    .filter((pid) => world.alive(pid) && !world.node(pid).isClosing)
    .flatMap((pid) =>
      [...world.node(pid).links.value]
        .filter(([, { state }]) => state !== 'idle')
        .map(([to]) => `${pid}>${to}`),
    )
const offer = (node: rx.ClusterNode) => rx.handle(node, Work, () => node.pid, { offer: true })
const ask = (node: rx.ClusterNode, count = 1) =>
  range(count).pipe(mergeMap(() => rx.request(node, rx.oneOf(), Work, 0)))

it('shows the presence of all nodes, until they close, crash or are removed', () =>
  onBus((on, world) => {
    for (const pid of world.pids) on(pid, (node) => of(pid).pipe(rx.track(node, Online, 'n')))
    const { values } = on(1, (node) => rx.presence(node, Online), 500)
    expect(values).toHaveLength(1)
    expect(viewOf(values)).toEqual(['n=1', 'n=2', 'n=3', 'n=4', 'n=5'])
    world.run(30_000)
    world.as(2, (node) => void node.close())
    world.as(1, (node) => node.removePeer(3))
    world.crash(4)
    world.run(100)
    expect(viewOf(values)).toEqual(['n=1', 'n=4', 'n=5'])
    world.run(9_000)
    expect(viewOf(values)).toEqual(['n=1', 'n=5'])
  }))

it('reports every update of a presence, also one that changes only its headers', () =>
  onBus((on, world) => {
    const value = new BehaviorSubject(0)
    const marks = ['a', 'a', 'b', 'c']
    const headers = () => ({ mark: marks.shift()! })
    on(2, (node) => value.pipe(rx.track(node, Online, 'n', { headers })))
    const { values } = on(1, (node) => rx.presence(node, Online), 500)
    for (const _ of upTo(3)) {
      world.as(2, () => value.next(0))
      world.run(50)
    }
    expect(values.slice(1)).toMatchObject(
      ['a', 'b', 'c'].map((mark) => ({ changes: [{ type: 'update', headers: { mark } }] })),
    )
  }))

it.each([
  [1, 2],
  [2, 1],
])('learns the records of a new peer at once, if node %i adds node %i first', (first, second) =>
  onBus((on, world) => {
    const peers = world.node(first).peers.value
    const peer = world.node(second).peers.value.get(first)!
    world.as(first, (node) => node.removePeer(second))
    world.as(second, (node) => node.removePeer(first))
    const source = new Subject<number>()
    const heard = on(2, (node) => rx.listen(node, News))
    on(2, (node) => of(2).pipe(rx.track(node, Online, 'n')))
    on(1, (node) => source.pipe(rx.publish(node, News, 'a')))
    const present = on(1, (node) => rx.presence(node, Online), 500)
    world.as(first, (node) => node.peers.next(peers))
    world.run(50)
    world.as(second, (node) => node.addPeer(peer))
    world.run(50)
    world.as(1, (node) => rx.synced(node).subscribe(() => source.next(7)))
    world.run(500)
    expect(heard.values).toMatchObject([{ msg: 7 }])
    expect(viewOf(present.values)).toEqual(['n=2'])
  }),
)

it('passes a dead provider', () =>
  onBus((on, world) => {
    for (const pid of [2, 3, 4]) on(pid, offer)
    const first = on(1, ask, 3_500).values[0]!.pid
    world.crash(first)
    world.run(100)
    const { values, end } = on(1, (node) => ask(node, 30), 500)
    expect([values.length, end, new Set(values.map(({ pid }) => pid)).size]).toEqual([
      30,
      'complete',
      2,
    ])
  }))

it('spreads the first calls of many callers over the providers', () => {
  withBus()
  cluster(
    (on, world) => {
      for (const pid of [1, 2, 3]) on(pid, offer)
      const calls = world.pids.slice(3).map((pid) => on(pid, ask, 0))
      world.run(500)
      expect(new Set(calls.map(({ values }) => values[0]?.pid))).toEqual(new Set([1, 2, 3]))
    },
    { peers: 24, limits: { connect: 'lazy' } },
  )
})

it('loses no call that meets the end of a session, even without a grace period', { tags: 'slow' }, () =>
  onBus((on, world) => {
    on(2, (node) => rx.serve(node, Numbers, () => [1]))
    for (let pauseMs = 1_950; pauseMs < 2_600; pauseMs += 7) {
      const { values, end } = on(
        1,
        (node) => rx.observe(node, 2, Numbers, 0, { graceMs: 0 }),
        pauseMs,
      )
      expect([values, end]).toEqual([[1], 'complete'])
    }
    world.run(3_000)
    world.crash(2)
    world.restart(2)
    world.run(100)
    on(2, (node) => rx.serve(node, Numbers, () => NEVER))
    const quiet = on(1, (node) => rx.observe(node, 2, Numbers, 0), 60_000)
    expect([quiet.end, sessions(world)]).toEqual(['open', ['1>2', '2>1']])
    world.crash(2)
    world.run(6_000)
    expect(quiet.end).toBe('PEER_DOWN')
  }))

it('delivers the first messages of a topic, even if the publisher closes at once', () =>
  onBus((on, world) => {
    const heard = on(2, (node) => rx.listen(node, News), 500)
    on(
      1,
      (node) =>
        rx.synced(node).pipe(
          switchMap(() => range(100)),
          rx.publish(node, News, 'a'),
        ),
      500,
    )
    on(3, (node) => range(100, 100).pipe(rx.publish(node, News, 'a')), 0)
    world.as(3, (node) => void node.close())
    world.run(1_000)
    expect(heard.values.map(({ msg }) => msg)).toEqual(upTo(200))
    let isReady = false
    const late = on(4, (node) => rx.listen(node, News, '>', { ready: () => (isReady = true) }), 0)
    expect(world.runUntil(() => isReady, 1_000)).toBe(true)
    on(1, (node) => of(7).pipe(rx.publish(node, News, 'a')))
    expect(late.values).toMatchObject([{ msg: 7 }])
  }))

it('publishes a topic via the bus once, without a session, and reports what cannot leave', () =>
  onBus((on, world, server) => {
    const [source, missed] = [new Subject(), [] as rx.Missed[]]
    const heard = ['ü.*', '>', 'other'].map((pattern, at) =>
      on(at + 2, (node) => rx.listen(node, Fanned, pattern, { missed: (gap) => missed.push(gap) })),
    )
    const dead = on(1, (node) => node.deadLetters)
    on(1, (node) => source.pipe(rx.publish(node, Fanned, 'ü.x')))
    world.as(1, () => [1, 'x'.repeat(20_000), new Map(), 2].forEach((one) => source.next(one)))
    world.run(30_000)
    expect(heard.map(({ values }) => values.map(({ msg }) => msg))).toEqual([[1, 2], [1, 2], []])
    expect(dead.values.map(({ reason }) => reason)).toEqual(['too-large', 'not-encodable'])
    expect([server.published.length, sessions(world)]).toEqual([2, []])
    for (const handler of server.subscriptions.get(2)!.keys()) handler.subscribed()
    expect(missed).toEqual([{ pid: rx.BROADCAST, reason: 'lost' }])
  }))

it('keeps no session with a node that uses only a bus topic, beside a node with services', () =>
  onBus((on, world) => {
    const heard = on(2, (node) => rx.listen(node, Fanned))
    on(1, offer)
    on(1, (node) => of(1).pipe(rx.publish(node, Fanned, 'a')), 10_000)
    expect([heard.values.length, sessions(world), world.node(2).stats().flow?.heard]).toEqual([1, [], 1])
  }))

it('without a bus, keeps the users of the directory connected, and no others', () =>
  cluster(
    (on, world) => {
      const heard = on(2, (node) => rx.listen(node, Fanned), 10_000)
      expect(sessions(world)).toEqual([])
      on(1, (node) => rx.synced(node).pipe(rx.publish(node, Fanned, 'a')), 60_000)
      expect([heard.values.length, sessions(world)]).toEqual([1, ['1>2', '2>1']])
      expect(on(1, (node) => rx.observe(node, 3, Numbers, 0)).end).toBe('NOT_SERVED')
      world.run(10_000)
      on(3, offer)
      expect(on(1, ask).values).toMatchObject([{ pid: 3 }])
    },
    { limits: { connect: 'lazy', idleMs: 2_000 } },
  ))

it('probes a provider twice a second, only while a call without grace is open', () =>
  onBus((on, world) => {
    on(2, (node) => rx.serve(node, Numbers, () => NEVER))
    const call = (graceMs: number) => on(1, (node) => rx.observe(node, 2, Numbers, 0, { graceMs }))
    const sent = () => world.node(1).stats().channels!.get('rx/flow')!.sent
    const probes = (before = sent()) => (world.run(2_000), sent() - before)
    const [patient, impatient] = [call(5_000), call(0)]
    expect([probes(), impatient.end]).toEqual([4, 'open'])
    world.as(1, () => impatient.subscription?.unsubscribe())
    world.run(50)
    expect([probes(), patient.end]).toEqual([0, 'open'])
  }))

it('tells listeners of the first messages that did not fit while they were being found', { tags: 'slow' }, () =>
  onBus((on) => {
    const listeners = [1, 2].map((pid) => {
      const gaps: rx.Missed[] = []
      return { gaps, ...on(pid, (node) => rx.listen(node, AnyNews, '>', { missed: (gap) => gaps.push(gap) }), 500) }
    })
    on(1, (node) => node.deadLetters)
    const large = new Uint8Array(200_000)
    on(1, (node) => of(...upTo(400).map(() => large)).pipe(rx.publish(node, AnyNews, 'a')), 5_000)
    const known = listeners.map(({ values, gaps }) => gaps.reduce((sum, { count = 0 }) => sum + count, values.length))
    expect(known).toEqual([400, 400])
  }))

/** On a bus without a roster, a node's first wait hears from every running peer. */
import { NEVER, map, merge } from 'rxjs'
import { describe, expect, it } from 'vitest'
import * as rx from '../../../../src/index.ts'
import type { SimulationOptions, World } from '../../../../src/testing.ts'
import type { SimWorld } from '../../../../src/testing/simulation/sim-world.ts'
import { AnyNews, cluster, see, upTo } from '../cluster.ts'
import { withBus } from '../simulated-bus.ts'

const Other = rx.defineTopic({ name: 'other', value: AnyNews.value })
const LAZY = { limits: { connect: 'lazy' } } as const

function onBus(
  options: Partial<SimulationOptions>,
  body: (world: World, server: ReturnType<typeof withBus>) => void,
) {
  const server = withBus({ isOnHosts: true })
  cluster((_, world) => body(world, server), { connected: false, ...options })
}

function listen(world: World, pid: number, topic = AnyNews) {
  const { values } = world.as(pid, (node) => see(rx.listen(node, topic)))
  world.run(1_000)
  return values
}

/** Publishes on node 1, and returns the results of the wait, which have yet to come. */
function send(world: World, topic = AnyNews) {
  return world.as(1, (node) => {
    rx.publishOne(node, topic, 'a', 1)
    return see(rx.whenPublished(node, topic)).values
  })
}

function resultOf(world: World, values: boolean[]) {
  const startMs = world.nowMs
  world.runUntil(() => values.length > 0, 6_000)
  return { isTrue: values[0], tookMs: world.nowMs - startMs }
}

const connectedPids = (world: World) =>
  [...world.node(1).links.value].filter(([, { state }]) => state === 'up').map(([pid]) => pid)

describe.each([
  ['eager', {}],
  ['lazy', LAZY],
])('with %s sessions, the first wait', (_, options) => {
  function sendDuringTurn(world: World, ms: number, topic = AnyNews) {
    world.pause(2)
    world.at(world.nowMs + ms, () => world.resume(2))
    return resultOf(world, send(world, topic)).isTrue
  }

  it.each([300, 1_500])('reaches a listener that is busy for %i ms', (ms) =>
    onBus(options, (world) => {
      const heard = listen(world, 2)
      expect([sendDuringTurn(world, ms), heard.length]).toEqual([true, 1])
    }),
  )

  it('reaches a busy listener that is connected already', () =>
    onBus(options, (world) => {
      listen(world, 2, Other)
      const heard = listen(world, 2)
      expect(resultOf(world, send(world, Other)).isTrue).toBe(true)
      expect([sendDuringTurn(world, 600), heard.length]).toEqual([true, 1])
    }))

  it('reaches a listener behind a slow route', () =>
    onBus(options, (world) => {
      const heard = listen(world, 2)
      world.inject('delay 80ms 1-2')
      expect([resultOf(world, send(world)).isTrue, heard.length]).toEqual([true, 1])
    }))

  it('reaches a listener with many patterns on a slow link', () =>
    onBus(options, (world) => {
      for (const n of upTo(500)) world.as(2, (node) => see(rx.listen(node, Other, `room-${n}`)))
      const heard = listen(world, 2)
      world.inject('bandwidth 50000 2>1')
      expect([resultOf(world, send(world)).isTrue, heard.length]).toEqual([true, 1])
    }))

  it('asks a peer again that used no topics at an earlier wait', () =>
    onBus(options, (world) => {
      expect(resultOf(world, send(world, Other)).isTrue).toBe(true)
      const heard = listen(world, 2)
      expect([sendDuringTurn(world, 600), heard.length]).toEqual([true, 1])
    }))

  it('asks a peer again that has restarted since an earlier wait', () =>
    onBus(options, (world) => {
      const { subscription } = world.as(2, (node) => see(rx.listen(node, Other)))
      world.run(1_000)
      expect(resultOf(world, send(world, Other)).isTrue).toBe(true)
      world.as(2, () => subscription!.unsubscribe())
      world.run(90_000)
      world.crash(2)
      world.restart(2)
      const heard = listen(world, 2)
      expect([sendDuringTurn(world, 600), heard.length]).toEqual([true, 1])
    }))

  it.each([1, 2, 3, 4])('asks a peer again that was absent a moment ago (seed %i)', (seed) =>
    onBus({ ...options, seed }, (world) => {
      world.crash(2)
      expect(resultOf(world, send(world, Other)).isTrue).toBe(true)
      world.run(10_000)
      const dials = (world as SimWorld).network
      let hasDialled = false
      dials.tap = (from, to) => (hasDialled ||= from === 1 && to === 2)
      world.runUntil(() => hasDialled, 5_000)
      world.run(5)
      world.restart(2)
      const heard = world.as(2, (node) => see(rx.listen(node, AnyNews))).values
      world.run(260)
      expect([sendDuringTurn(world, 600), heard.length]).toEqual([true, 1])
    }),
  )

  it('asks a peer again that was absent at a wait just before', () =>
    onBus(options, (world) => {
      world.crash(2)
      world.run(10_000)
      expect(resultOf(world, send(world, Other)).isTrue).toBe(true)
      world.restart(2)
      const heard = world.as(2, (node) => see(rx.listen(node, AnyNews))).values
      world.run(260)
      expect([sendDuringTurn(world, 800), heard.length]).toEqual([true, 1])
    }))

  it('holds no message back for a silent peer, and gives each once to a late one', () =>
    onBus(options, (world) => {
      const heard = [listen(world, 2), listen(world, 3)]
      const counts = () => heard.map(({ length }) => length)
      world.pause(2)
      const results = send(world)
      world.run(300)
      expect(counts()).toEqual([0, 1])
      world.as(1, (node) => rx.publishOne(node, AnyNews, 'a', 2))
      world.run(10)
      expect([counts(), results]).toEqual([[0, 2], []])
      world.resume(2)
      world.run(3_000)
      expect([counts(), results]).toEqual([[2, 2], [true]])
    }))

  it('is false at a close beside a silent peer, which still delivers to the others', () =>
    onBus(options, (world) => {
      const heard = listen(world, 3)
      world.pause(2)
      const results = send(world)
      const closed = world.as(1, (node) => {
        void node.close()
        return see(node.closed)
      })
      world.run(800)
      expect([results, heard.length]).toEqual([[false], 1])
      world.run(5_000)
      expect(closed.end).toBe('complete')
    }))

  it('keeps the order of the first messages of two topics beside a silent peer', () =>
    onBus(options, (world) => {
      const both = (node: rx.ClusterNode) => merge(rx.listen(node, Other), rx.listen(node, AnyNews))
      const { values } = world.as(3, (node) => see(both(node).pipe(map(({ msg }) => msg))))
      world.run(1_000)
      world.pause(2)
      world.as(1, (node) => rx.publishOne(node, Other, 'a', 0))
      send(world)
      world.as(1, (node) => rx.publishOne(node, Other, 'a', 2))
      world.run(3_000)
      expect(values).toEqual([0, 1, 2])
    }))

  it.each([0, 5_000, 70_000])('is false beside a peer that has been paused for %i ms', (ms) =>
    onBus(options, (world) => {
      listen(world, 2)
      const heard = listen(world, 3)
      world.pause(2)
      world.run(ms)
      expect([resultOf(world, send(world)).isTrue, heard.length]).toEqual([false, 1])
    }),
  )

  it.each<[string, (world: World) => void]>([
    ['uses no topics', () => {}],
    ['listens to another topic', (world) => void listen(world, 3, Other)],
    ['has closed', (world) => world.as(3, (node) => void node.close())],
    ['has crashed', (world) => world.crash(3)],
    ['has removed this node', (world) => world.as(3, (node) => void node.removePeer(1))],
  ])('is true without delay beside a peer that %s', (_, prepare) =>
    onBus(options, (world) => {
      const heard = listen(world, 2)
      prepare(world)
      world.run(100)
      const { isTrue, tookMs } = resultOf(world, send(world))
      expect([isTrue, heard.length, tookMs < 300]).toEqual([true, 1, true])
    }),
  )

  it('is false long after the lookup too, beside a peer that has never answered', () =>
    onBus(options, (world) => {
      listen(world, 2)
      world.pause(2)
      world.as(1, (node) => see(NEVER.pipe(rx.publish(node, AnyNews, 'a'))))
      world.run(20_000)
      expect([resultOf(world, send(world)).isTrue, resultOf(world, send(world)).isTrue]).toEqual([false, true])
    }))

  it('and all later ones are false while an outage keeps the peers from answering', () =>
    onBus(options, (world, server) => {
      listen(world, 2)
      Object.assign(server, { isDown: true, drops: () => true })
      world.partition([1], [2], [3])
      const results = upTo(4).map(() => resultOf(world, send(world)).isTrue)
      expect(results).toEqual([false, false, false, false])
    }))
})

it('the first waits of later topics do not prolong an earlier one', { tags: 'slow' }, () =>
  onBus({ peers: 12, conditions: { delay: { kind: 'uniform', fromMs: 1, toMs: 9 } } }, (world) => {
    const first = send(world)
    for (const n of upTo(200)) {
      send(world, rx.defineTopic({ name: `job-${n}`, value: AnyNews.value }))
      world.run(1.5)
    }
    expect(first).toEqual([true])
  }),
)

it.each([
  ['the same process', () => {}],
  ['a successor', (world: World) => world.inject('crash 2; restart 2')],
])('a lazy node that has been quiet knows a new pattern of %s', (_, change) =>
  onBus({ limits: { connect: 'lazy', idleMs: 1_000 } }, (world) => {
    world.as(2, (node) => see(rx.listen(node, AnyNews, 'b')))
    expect(resultOf(world, send(world, Other)).isTrue).toBe(true)
    world.run(5_000)
    change(world)
    const heard = listen(world, 2)
    world.pause(2)
    world.at(world.nowMs + 1_000, () => world.resume(2))
    expect([resultOf(world, send(world)).isTrue, heard.length]).toEqual([true, 1])
  }),
)

it(
  'the first wait among 1,000 lazy peers takes no longer, and 21 frames each',
  { tags: ['slow', 'simulation'] },
  () => {
    const pids = upTo(1_001).map((n) => n + 1)
    const peersOf = (pid: number) => (pid === 1 ? pids.slice(1) : [1])
    onBus({ ...LAZY, peers: pids, peersOf }, (world) => {
      for (const pid of pids.slice(2)) world.as(pid, (node) => see(rx.listen(node, Other)))
      const heard = listen(world, 2)
      let frames = 0
      ;(world as SimWorld).network.tap = () => frames++
      const { isTrue, tookMs } = resultOf(world, send(world))
      expect([isTrue, heard.length, connectedPids(world).length]).toEqual([true, 1, 1_000])
      expect(tookMs).toBeLessThan(260)
      expect(frames).toBeLessThan(22_000)
    })
  },
)

it('a node that was called reaches a listener in the successor of its caller', () =>
  onBus({}, (world) => {
    const Echo = rx.defineRequest({ name: 'echo', request: AnyNews.value, reply: AnyNews.value })
    world.as(1, (node) => see(rx.handle(node, Echo, ({ msg }) => msg, { offer: true })))
    world.as(2, (node) => see(rx.request(node, rx.oneOf(), Echo, 7)))
    world.run(1_000)
    world.crash(2)
    world.restart(2)
    const heard = listen(world, 2)
    world.run(3_000)
    world.pause(2)
    world.as(1, (node) => rx.publishOne(node, AnyNews, 'a', 1))
    world.run(600)
    world.resume(2)
    world.run(100)
    expect(heard).toHaveLength(1)
  }))

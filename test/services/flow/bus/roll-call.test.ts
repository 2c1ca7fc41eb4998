/** On a bus without a roster, the first wait of a topic hears from every running peer. */
import { Subject, map, merge, retry } from 'rxjs'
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

  it('reaches a listener with many patterns on a slow link, although the bus loses the question', () =>
    onBus(options, (world, server) => {
      for (const n of upTo(500)) world.as(2, (node) => see(rx.listen(node, Other, `room-${n}`)))
      const heard = listen(world, 2)
      server.drops = () => true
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

  it('does not prolong a close beside a silent peer', () =>
    onBus(options, (world) => {
      const heard = listen(world, 3)
      world.pause(2)
      const results = send(world)
      const closed = world.as(1, (node) => {
        void node.close()
        return see(node.closed)
      })
      world.run(800)
      expect([results, heard.length, closed.end]).toEqual([[false], 1, 'complete'])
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

describe('behind an idle link, whose records are outdated, the first wait', () => {
  /** Node 2 listens to the subject of `send` only after its link has become idle. */
  function outcome(former: typeof AnyNews, change: (world: World) => void, pauseMs: number) {
    let result: unknown[] = []
    onBus({ limits: { connect: 'lazy', idleMs: 1_000 } }, (world) => {
      world.as(2, (node) => see(rx.listen(node, former, 'b')))
      const topic = rx.defineTopic({ name: 'third', value: AnyNews.value })
      // A listener uses the association. After a roll call alone, its records would not count.
      const third = world.as(2, (node) => see(rx.listen(node, topic)))
      expect(resultOf(world, send(world, topic)).isTrue).toBe(true)
      world.as(2, () => third.subscription!.unsubscribe())
      world.run(5_000)
      change(world)
      const heard = listen(world, 2)
      world.pause(2)
      world.at(world.nowMs + pauseMs, () => world.resume(2))
      const { isTrue } = resultOf(world, send(world))
      result = [isTrue, heard.length]
    })
    return result
  }
  function restart(world: World) {
    world.crash(2)
    world.restart(2)
  }

  describe.each([
    ['the same process', () => {}],
    ['a successor', restart],
  ])('for a new pattern of %s', (_, change) => {
    it('delivers the message', () => {
      // The loss of a former listener is a doubt of its own.
      expect(outcome(AnyNews, change, 50)).toEqual([change !== restart, 1])
      expect(outcome(Other, change, 1_000)).toEqual([true, 1])
    })

    it('is false if the message has left by the former patterns', () => {
      expect(outcome(AnyNews, change, 1_000)).toEqual([false, 0])
    })
  })
})

it('a lookup that waits for a silent peer gives up its room for the first messages of others', () =>
  onBus({ limits: { bufBytes: 20_000 } }, (world) => {
    const heard = [listen(world, 3), listen(world, 3, Other)]
    const deadLetters = see(world.node(1).deadLetters).values
    world.pause(2)
    const results = send(world)
    world.run(300)
    for (const _ of upTo(30)) {
      world.as(1, (node) => rx.publishOne(node, AnyNews, 'a', 'x'.repeat(1_000)))
      world.run(10)
    }
    world.as(1, (node) => rx.publishOne(node, Other, 'a', 1))
    world.run(500)
    expect([results, heard.map(({ length }) => length), deadLetters]).toEqual([
      [false],
      [31, 1],
      [],
    ])
  }))

it('a publisher connects to the peers that do not listen only for a wait', () =>
  onBus({ ...LAZY, peers: 5 }, (world) => {
    listen(world, 2)
    world.as(1, (node) => rx.publishOne(node, AnyNews, 'a', 1))
    world.run(1_000)
    expect(connectedPids(world)).toEqual([2])
    expect([resultOf(world, send(world)).isTrue, connectedPids(world)]).toEqual([true, [2]])
    expect(resultOf(world, send(world, Other)).isTrue).toBe(true)
    expect(connectedPids(world)).toEqual([2, 3, 4, 5])
    world.run(90_000)
    expect(connectedPids(world)).toEqual([2])
  }))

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

describe.each([
  ['eager', {}],
  ['lazy', LAZY],
])('with %s sessions, two nodes that have met only in a roll call', (_, options) => {
  const Third = rx.defineTopic({ name: 'third', value: AnyNews.value })
  const Echo = rx.defineRequest({ name: 'echo', request: AnyNews.value, reply: AnyNews.value })

  /** Node 2 listens to the topic of node 1. Node 3 has only a service and another topic. */
  function afterRollCall(body: (world: World, server: ReturnType<typeof withBus>) => void) {
    onBus(options, (world, server) => {
      listen(world, 2)
      listen(world, 3, Other)
      world.as(3, (node) => see(rx.handle(node, Echo, ({ msg }) => msg, { offer: true })))
      expect(resultOf(world, send(world)).isTrue).toBe(true)
      world.run(100)
      body(world, server)
    })
  }

  describe.each([
    [1, 3],
    [3, 1],
  ])('do not let a pause of node %i delay', (paused, running) => {
    it('a ready callback or a job of the other', () =>
      afterRollCall((world) => {
        world.pause(paused)
        const events: string[] = []
        world.as(running, (node) => {
          see(rx.listen(node, Third, '>', { ready: () => events.push('ready') }))
          see(rx.onOneNode(node, 'job', () => [events.push('job')]))
        })
        world.run(1_500)
        expect(events).toEqual(['ready', 'job'])
      }))

    it('the close of the other', () =>
      afterRollCall((world) => {
        world.pause(paused)
        const closed = world.as(running, (node) => {
          void node.close()
          return see(node.closed)
        })
        world.run(300)
        expect(closed.end).toBe('complete')
      }))
  })

  it.each([
    [1, 3],
    [3, 1],
  ])('still get from node %i to a new listener on node %i', (from, to) =>
    afterRollCall((world) => {
      const values = new Subject<number>()
      world.as(from, (node) => see(values.pipe(rx.publish(node, Third, 'a'))))
      world.run(1_000)
      const heard = listen(world, to, Third)
      world.as(from, () => values.next(7))
      world.run(10)
      expect(heard).toMatchObject([{ msg: 7 }])
    }),
  )

  it('still get the topic of that wait to a new listener', () =>
    afterRollCall((world) => {
      const heard = listen(world, 3)
      world.as(1, (node) => rx.publishOne(node, AnyNews, 'a', 7))
      world.run(10)
      expect(heard).toMatchObject([{ msg: 7 }])
    }))

  it('report no gap of a publisher that had crashed before the listener began', () =>
    afterRollCall((world) => {
      world.crash(1)
      world.run(10_000)
      const gaps: unknown[] = []
      world.as(3, (node) => see(rx.listen(node, AnyNews, '>', { missed: (gap) => gaps.push(gap) })))
      world.restart(1)
      expect([resultOf(world, send(world)).isTrue, gaps]).toEqual([true, []])
    }))

  describe('do not go by the patterns from before their rest', () => {
    /** Node 3 listens to `Third` during a further roll call, and then changes that. */
    function afterChange(pattern: string, body: (world: World, stop: () => void) => void) {
      afterRollCall((world) => {
        const { subscription } = world.as(3, (node) => see(rx.listen(node, Third, pattern)))
        const fourth = rx.defineTopic({ name: 'fourth', value: AnyNews.value })
        expect(resultOf(world, send(world, fourth)).isTrue).toBe(true)
        body(world, () => world.as(3, () => subscription!.unsubscribe()))
      })
    }

    function sendDuringTurn(world: World) {
      world.pause(3)
      world.at(world.nowMs + 600, () => world.resume(3))
      return resultOf(world, send(world, Third)).isTrue
    }

    it('if one was added', () =>
      afterChange('b', (world) => {
        const heard = listen(world, 3, Third)
        expect([sendDuringTurn(world), heard.length]).toEqual([true, 1])
      }))

    it('if the only one was removed', () =>
      afterChange('>', (world, stop) => {
        stop()
        world.run(100)
        expect([sendDuringTurn(world), world.node(1).stats().flow?.unheard]).toEqual([true, 2])
      }))
  })

  it.each([
    [1, 3],
    [3, 1],
  ])('let node %i remove node %i, and add it again', (pid, other) =>
    afterRollCall((world) => {
      const peer = world.node(pid).peers.value.get(other)!
      world.as(pid, (node) => void node.removePeer(other))
      world.run(100)
      world.as(pid, (node) => void node.addPeer(peer))
      world.run(4_000)
      // As after any earlier contact, node 1 learns only from its next call that it was removed.
      const call = (node: rx.ClusterNode) => rx.request(node, rx.oneOf(), Echo, 7).pipe(retry(1))
      const replies = world.as(1, (node) => see(call(node))).values
      world.run(1_000)
      expect(replies).toMatchObject([{ msg: 7 }])
    }),
  )

  it('still call each other', () =>
    afterRollCall((world) => {
      const replies = world.as(1, (node) => see(rx.request(node, rx.oneOf(), Echo, 7))).values
      world.run(300)
      expect(replies).toMatchObject([{ msg: 7 }])
    }))

  it('answer a further roll call, and then rest again', () =>
    afterRollCall((world) => {
      const { isTrue, tookMs } = resultOf(world, send(world, Third))
      expect([isTrue, tookMs < 300]).toEqual([true, true])
      world.pause(1)
      let isReady = false
      world.as(3, (node) => see(rx.listen(node, Other, 'b', { ready: () => (isReady = true) })))
      world.run(300)
      expect(isReady).toBe(true)
    }))

  it.each(['before', 'after'])(
    'stay awake for a listener that the bus does not name, and that has begun %s the roll call',
    (when) =>
      afterRollCall((world, server) => {
        server.drops = () => true
        const topic = when === 'before' ? Other : Third
        const heard = listen(world, 3, topic)
        const first = resultOf(world, send(world, topic)).isTrue
        world.run(100)
        const second = resultOf(world, send(world, topic)).isTrue
        expect([first, second, heard.length]).toEqual([true, true, 2])
      }),
  )
})

it('without a roll call, a node that was called stays awake for the successor of its caller', () =>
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

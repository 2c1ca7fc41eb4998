/** For how long a lost listener makes `whenPublished` false. */
import { describe, expect, it } from 'vitest'
import * as rx from '../../../../src/index.ts'
import type { SimulationOptions, World } from '../../../../src/testing.ts'
import { AnyNews, cluster, see, upTo } from '../cluster.ts'
import { withBus } from '../simulated-bus.ts'

/** These leave `peers` like the pids that `joinCluster` chooses. */
const CHOSEN = [1_001, 1_002, 1_003]
const FIXED = [1, 2, 3]
const OFF = { maxStallMs: 0 }

interface Setup extends Pick<SimulationOptions, 'limits'> {
  readonly hasRoster?: boolean
  readonly pids?: number[]
}

function sceneOf(world: World, server: ReturnType<typeof withBus>, pids: number[]) {
  const [publisher, listener] = pids as [number, number]
  const listen = (pid: number) => world.as(pid, (node) => see(rx.listen(node, AnyNews))).values
  /** Publishes one message, and returns the result of its wait. */
  function send(value: unknown = 1) {
    const { values } = world.as(publisher, (node) => {
      rx.publishOne(node, AnyNews, 'a', value)
      return see(rx.whenPublished(node, AnyNews, { timeoutMs: 500 }))
    })
    world.run(501)
    return values[0]
  }
  /** Returns the distinct results of the waits within a time. */
  const sendFor = (ms: number, value?: unknown) => [
    ...new Set(Array.from({ length: ms / 500 }, () => send(value))),
  ]
  /** Cuts these nodes off from each other, and from all others. */
  const isolate = (...alone: number[]) =>
    world.partition(
      ...alone.map((pid) => [pid]),
      ...[pids.filter((pid) => !alone.includes(pid))].filter(({ length }) => length > 0),
    )
  function stopServer(isKnown = true) {
    Object.assign(server, { isDown: isKnown, drops: () => true })
    isolate(...pids)
  }
  /** @param late the nodes that have not reconnected yet */
  function startServer(...late: number[]) {
    Object.assign(server, { isDown: false, drops: () => false })
    world.heal()
    if (late.length > 0) isolate(...late)
    for (const pid of pids) if (!late.includes(pid)) world.as(pid, () => server.reconnect(pid))
  }
  const isPeer = (pid: number) => world.node(publisher).peers.value.has(pid)
  return {
    world,
    publisher,
    listener,
    listen,
    send,
    sendFor,
    isolate,
    stopServer,
    startServer,
    isPeer,
  }
}

type Scene = ReturnType<typeof sceneOf> & { readonly heard: readonly unknown[] }

/** The first node publishes, and the second has confirmed one message. */
function onBus({ hasRoster = true, pids = CHOSEN, limits }: Setup, body: (scene: Scene) => void) {
  const server = withBus({ hasRoster, isOnHosts: true })
  cluster(
    (_, world) => {
      const scene = sceneOf(world, server, pids)
      const heard = scene.listen(scene.listener)
      world.run(1_000)
      expect(scene.send()).toBe(true)
      body({ ...scene, heard })
    },
    { peers: pids, limits },
  )
}

describe('a member that is lost in an outage of the bus', () => {
  it.each([
    ['without', OFF],
    ['with', {}],
  ])('counts until it is back, %s offline queues', (_, limits) =>
    onBus({ limits }, ({ world, listener, heard, send, sendFor, stopServer, startServer }) => {
      stopServer()
      expect(sendFor(40_000)).toEqual([false])
      startServer(listener)
      expect(sendFor(15_000)).toEqual([false])
      startServer()
      world.run(5_000)
      expect([send('last'), heard.at(-1)]).toMatchObject([true, { msg: 'last' }])
    }),
  )

  it('counts if nothing was published during the outage', () =>
    onBus({}, ({ world, listener, sendFor, stopServer, startServer }) => {
      stopServer()
      world.run(20_000)
      startServer(listener)
      expect(sendFor(15_000)).toEqual([false])
    }))

  it('counts if its grace period ends only after the outage', () =>
    onBus({}, ({ world, listener, sendFor, stopServer, startServer }) => {
      stopServer()
      world.run(4_500)
      startServer(listener)
      expect(sendFor(15_000)).toEqual([false])
    }))

  it.each([
    ['chosen pid', CHOSEN, {}],
    ['fixed pid and maxStallMs: 0', FIXED, OFF],
  ])('counts no longer once it is forgotten, with a %s', (_, pids, limits) =>
    onBus({ pids, limits }, ({ world, listener, sendFor, stopServer, startServer }) => {
      stopServer()
      world.crash(listener)
      expect(sendFor(12_000)).toEqual([false])
      startServer(listener)
      expect(sendFor(20_000)).toEqual([false])
      world.run(3_000)
      expect(sendFor(2_000)).toEqual([true])
    }),
  )

  it('counts no longer if its pid returns without a listener', () =>
    onBus({ pids: FIXED }, ({ world, listener, sendFor, stopServer, startServer }) => {
      stopServer()
      world.crash(listener)
      expect(sendFor(12_000)).toEqual([false])
      world.restart(listener)
      startServer()
      world.run(5_000)
      expect(sendFor(2_000)).toEqual([false, true])
    }))
})

it('with maxStallMs: 0, a member that crashes long after an outage counts only for its grace period', () =>
  onBus({ limits: OFF }, ({ world, listener, sendFor, stopServer, startServer }) => {
    stopServer()
    world.run(12_000)
    startServer()
    world.run(15_000)
    world.crash(listener)
    expect(sendFor(5_000)).toEqual([false])
    sendFor(1_000)
    expect(sendFor(2_000)).toEqual([true])
  }))

describe('without a roster and with maxStallMs: 0, a lost listener', () => {
  const FIXED_NODES = { hasRoster: false, pids: FIXED, limits: OFF }

  it.each([
    ['is down', true],
    ['hangs', false],
  ])('counts while the server %s, and until it has had time to reconnect', (_, isKnown) =>
    onBus(FIXED_NODES, ({ world, listener, sendFor, stopServer, startServer }) => {
      stopServer(isKnown)
      expect(sendFor(40_000)).toEqual([false])
      startServer(listener)
      expect(sendFor(20_000)).toEqual([false])
      world.run(3_000)
      expect(sendFor(2_000)).toEqual([true])
    }),
  )

  it('does not count again while its successor connects', () =>
    onBus(FIXED_NODES, ({ world, listener, sendFor }) => {
      world.crash(listener)
      expect(sendFor(10_000)).toEqual([false, true])
      world.inject('delay 400ms 1-2')
      world.restart(listener)
      expect(sendFor(10_000)).toEqual([true])
    }))
})

it.each([true, false])(
  'an outage fails no topic without a remote listener (roster: %s)',
  (hasRoster) =>
    onBus({ hasRoster }, ({ world, publisher, stopServer }) => {
      const Local = rx.defineTopic({ name: 'local', value: AnyNews.value })
      function send() {
        const { values } = world.as(publisher, (node) => {
          rx.publishOne(node, Local, 'a', 1)
          return see(rx.whenPublished(node, Local))
        })
        world.run(1_000)
        return values
      }
      world.as(publisher, (node) => see(rx.listen(node, Local)))
      expect(send()).toEqual([true])
      stopServer()
      world.run(15_000)
      expect(send()).toEqual([true])
    }),
)

describe('a listener that has left peers', () => {
  it.each([
    ['has room', 1],
    ['is full', 'x'.repeat(5_000)],
  ])('counts no longer, also if its queue %s', (_, value) =>
    onBus({ limits: { topicBufBytes: 20_000 } }, (scene) => {
      const { world, listener, sendFor, isPeer } = scene
      world.crash(listener)
      expect([sendFor(18_000, value), isPeer(listener)]).toEqual([[false], true])
      world.runUntil(() => !isPeer(listener), 10_000)
      expect(sendFor(2_000, value)).toEqual([true])
    }),
  )

  it('still gives one false', () =>
    onBus({}, ({ world, listener, send }) => {
      world.crash(listener)
      world.run(30_000)
      expect([send(), send()]).toEqual([false, true])
    }))

  it('gets the confirmed messages when it wakes', () =>
    onBus({}, ({ world, listener, heard, send }) => {
      world.pause(listener)
      world.run(30_000)
      expect([send(2), send(3), heard.length]).toEqual([false, true, 1])
      world.resume(listener)
      world.run(5_000)
      expect([send(4), heard]).toMatchObject([true, [1, 2, 3, 4].map((msg) => ({ msg }))])
    }))

  it('counts while the publisher reaches nobody', () =>
    onBus({}, ({ publisher, listener, sendFor, isolate, isPeer }) => {
      isolate(publisher)
      expect([sendFor(40_000), isPeer(listener)]).toEqual([[false], false])
    }))
})

it('a listener with a fixed pid counts while its messages are kept', () =>
  onBus({ pids: FIXED, limits: { maxStallMs: 40_000 } }, ({ world, listener, sendFor }) => {
    world.crash(listener)
    expect(sendFor(50_000)).toEqual([false])
    world.run(10_000)
    expect(sendFor(2_000)).toEqual([true])
  }))

describe('the first wait of a member', () => {
  function firstResults(fault: 'pause' | 'crash', afterMs: number, topic = AnyNews) {
    const server = withBus({ hasRoster: true, isOnHosts: true })
    const results: unknown[] = []
    cluster(
      (_, world) => {
        const { publisher, listener, send } = sceneOf(world, server, CHOSEN)
        world.as(listener, (node) => see(rx.listen(node, topic)))
        world.run(1_000)
        world[fault](listener)
        world.run(afterMs)
        const { values } = world.as(publisher, (node) => {
          rx.publishOne(node, AnyNews, 'a', 1)
          return see(rx.whenPublished(node, AnyNews, { timeoutMs: Infinity }))
        })
        world.runUntil(() => values.length > 0, 30_000)
        results.push(...values, send())
      },
      { peers: CHOSEN },
    )
    return results
  }

  it.each([0, 5_000, 15_000])('is false if a listener has been paused for %i ms', (ms) => {
    expect(firstResults('pause', ms)).toEqual([false, true])
  })

  it('is true if that listener has crashed or is forgotten', () => {
    expect(firstResults('crash', 8_000)).toEqual([true, true])
    expect(firstResults('pause', 30_000)).toEqual([true, true])
  })

  it('is false beside any paused peer that has never named its listeners', () => {
    const Other = rx.defineTopic({ name: 'other', value: AnyNews.value })
    expect(firstResults('pause', 15_000, Other)).toEqual([false, true])
  })
})

it(
  'the first waits of a member stay true while it dials a crashed listener again',
  { tags: 'slow' },
  () => {
    const topics = upTo(100).map((n) => rx.defineTopic({ name: `job-${n}`, value: AnyNews.value }))
    withBus({ hasRoster: true, isOnHosts: true })
    cluster(
      (on, world) => {
        for (const topic of topics) on(1_002, (node) => rx.listen(node, topic), 0)
        world.run(1_000)
        world.inject('delay 50ms 1001-1002')
        world.crash(1_002)
        world.run(6_000)
        const firstWait = (topic: typeof AnyNews) => (node: rx.ClusterNode) => {
          rx.publishOne(node, topic, 'a', 1)
          return rx.whenPublished(node, topic)
        }
        const results = topics.map((topic) => on(1_001, firstWait(topic), 100).values)
        world.run(1_000)
        expect(results.flat()).toEqual(topics.map(() => true))
      },
      { peers: CHOSEN },
    )
  },
)

it.each(['mesh', 'bus'])('on a %s, a fixed pid that restarts and uses no topics counts no longer', (kind) => {
  if (kind === 'bus') withBus({ hasRoster: false, isOnHosts: true })
  cluster((on, world) => {
    const send = () =>
      on(1, (node) => (rx.publishOne(node, AnyNews, 'a', 1), rx.whenPublished(node, AnyNews)), 500).values[0]
    on(2, (node) => rx.listen(node, AnyNews), 1_000)
    expect(send()).toBe(true)
    world.pause(2)
    world.run(20_000)
    expect([send(), send()]).toEqual([false, false])
    world.crash(2)
    world.restart(2)
    world.run(5_000)
    send()
    expect(send()).toBe(true)
  })
})

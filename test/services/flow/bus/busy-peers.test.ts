/** On a bus without a roster, the first wait of a topic tells a busy peer from a paused one. */
import { describe, expect, it } from 'vitest'
import * as rx from '../../../../src/index.ts'
import type { SimulationOptions, World } from '../../../../src/testing.ts'
import { AnyNews, AnyWork, cluster, see, upTo } from '../cluster.ts'
import { withBus } from '../simulated-bus.ts'

const Other = rx.defineTopic({ name: 'other', value: AnyNews.value })
/** The pid of the busy or paused peer. Node 1 publishes, and node 2 listens. */
const WORKER = 3

/** Lets the worker run only at the end of each turn. Returns a function that pauses it for good. */
function keepBusy(world: World, turnMs: number, firstTurnMs = turnMs) {
  let isRunning = true
  function endTurn() {
    if (!isRunning) return
    world.resume(WORKER)
    world.at(world.nowMs + 0.1, () => world.pause(WORKER))
    world.at(world.nowMs + turnMs, endTurn)
  }
  world.pause(WORKER)
  world.at(world.nowMs + firstTurnMs, endTurn)
  return () => (isRunning = false)
}

function publishAndWait(world: World, topic = AnyNews) {
  const startMs = world.nowMs
  const { values } = world.as(1, (node) => {
    rx.publishOne(node, topic, 'a', 1)
    return see(rx.whenPublished(node, topic, { timeoutMs: 30_000 }))
  })
  world.runUntil(() => values.length > 0, 31_000)
  return { isTrue: values[0], tookMs: world.nowMs - startMs }
}

describe.each<[string, Partial<SimulationOptions>]>([
  ['eager', {}],
  ['lazy', { limits: { connect: 'lazy' } }],
])('with %s sessions', (_, options) => {
  type Role = keyof typeof ROLES
  const ROLES = {
    'uses no service or topic': () => [],
    'serves requests': (node: rx.ClusterNode) =>
      see(rx.handle(node, AnyWork, () => 1, { offer: true })).values,
    listens: (node: rx.ClusterNode) => see(rx.listen(node, AnyNews)).values,
  }

  /** @param body gets the messages that node 2 and the worker have heard */
  function beside(role: Role, body: (world: World, heard: unknown[][]) => void) {
    withBus({ isOnHosts: true, dialsEarly: true })
    cluster(
      (on, world) => {
        const ofWorker = world.as<unknown[]>(WORKER, ROLES[role])
        body(world, [on(2, (node) => rx.listen(node, AnyNews), 1_000).values, ofWorker])
      },
      { connected: false, ...options },
    )
  }

  describe.each(Object.keys(ROLES) as Role[])('beside a worker that %s, a first wait', (role) => {
    it.each([
      [400, 400],
      [1_000, 5],
      [1_000, 190],
      [1_000, 260],
      [1_000, 1_000],
    ])('is true if its turns take %i ms, and one ends after %i ms', (turnMs, firstTurnMs) =>
      beside(role, (world, heard) => {
        keepBusy(world, turnMs, firstTurnMs)
        expect(publishAndWait(world).isTrue).toBe(true)
        expect(heard.map(({ length }) => length)).toEqual([1, role === 'listens' ? 1 : 0])
        expect(publishAndWait(world, Other).isTrue).toBe(true)
      }),
    )

    it.each([0, 3_500, 9_000])('depends only on the listeners after a pause of %i ms', (ms) =>
      beside(role, (world) => {
        publishAndWait(world, Other)
        world.pause(WORKER)
        world.run(ms)
        expect(publishAndWait(world).isTrue).toBe(role !== 'listens')
      }),
    )
  })

  it('a first wait is false if a listener pauses in the middle of its handshakes', () =>
    beside('listens', (world) => {
      world.at(world.nowMs + 1_500, keepBusy(world, 1_000))
      const { isTrue, tookMs } = publishAndWait(world)
      expect([isTrue, tookMs < 10_000]).toEqual([false, true])
    }))

  it('a first wait is false beside a listener whose turns are too long for a handshake', () =>
    beside('listens', (world) => {
      keepBusy(world, 3_000, 1_000)
      expect(publishAndWait(world).isTrue).toBe(false)
    }))

  describe('while a first wait goes on for a busy worker', () => {
    /** Runs `body` 3 s after the wait has begun, and expects that the wait is true in the end. */
    function duringWait(body: (world: World, heard: unknown[]) => void, topic = AnyNews) {
      beside('serves requests', (world, [heard]) => {
        keepBusy(world, 1_000)
        const first = world.as(1, (node) => {
          rx.publishOne(node, topic, 'a', 0)
          return see(rx.whenPublished(node, topic, { timeoutMs: 30_000 }))
        })
        world.run(1_000)
        world.as(1, (node) => rx.publishOne(node, topic, 'a', 1))
        world.run(2_000)
        body(world, heard!)
        expect(first.values).toEqual([])
        world.run(12_000)
        expect(first.values).toEqual([true])
      })
    }

    it('a listener gets each message once', () =>
      duringWait((world, heard) => {
        world.as(1, (node) => rx.publishOne(node, AnyNews, 'a', 2))
        world.run(100)
        expect(heard).toMatchObject(upTo(3).map((msg) => ({ msg })))
      }))

    it('a listener that subscribes again does not get what was published meanwhile', () =>
      duringWait((world) => {
        const listen = () => world.as(2, (node) => see(rx.listen(node, Other)))
        const { subscription } = listen()
        world.run(300)
        world.as(2, () => subscription!.unsubscribe())
        world.run(300)
        world.as(1, (node) => rx.publishOne(node, Other, 'a', 2))
        const { values } = listen()
        world.run(300)
        expect(values).toEqual([])
      }, Other))

    it('a new listener gets only the later messages', () =>
      duringWait((world) => {
        const heard = world.as(2, (node) => see(rx.listen(node, Other))).values
        world.run(300)
        world.as(1, (node) => rx.publishOne(node, Other, 'a', 2))
        world.run(100)
        expect(heard).toMatchObject([{ msg: 2 }])
      }, Other))

    it('a listener may add a pattern', () =>
      duringWait((world) => void world.as(2, (node) => see(rx.listen(node, AnyNews, 'b')))))
  })

  describe('beside a busy worker', () => {
    function wait(world: World, timeoutMs: number, topic = AnyNews, value: unknown = 1) {
      return world.as(1, (node) => {
        rx.publishOne(node, topic, 'a', value)
        return see(rx.whenPublished(node, topic, { timeoutMs }))
      })
    }

    it('a later wait is true only once the worker has its message', () =>
      beside('listens', (world, [, ofWorker]) => {
        keepBusy(world, 1_000)
        wait(world, 30_000)
        world.run(2_500)
        expect([publishAndWait(world).isTrue, ofWorker!.length]).toEqual([true, 2])
      }))

    it.each([1_000, 2_500])('the first messages arrive if their wait is dropped after %i ms', (ms) =>
      beside('listens', (world, [, ofWorker]) => {
        keepBusy(world, 1_000)
        const { subscription } = wait(world, 30_000)
        world.run(ms)
        world.as(1, () => subscription!.unsubscribe())
        world.run(2_500 - ms)
        expect([publishAndWait(world).isTrue, ofWorker!.length]).toEqual([true, 2])
      }),
    )

    it('a listener that refuses its handshake, and returns during the wait, gets the message', () =>
      beside('serves requests', (world, [heard]) => {
        keepBusy(world, 1_000)
        const peers = world.node(2).peers.value
        const { values } = wait(world, 30_000)
        // Node 2 has answered on the bus by now, but is not connected yet.
        world.run(3)
        world.as(2, (node) => void node.removePeer(1))
        world.run(3_000)
        world.as(2, (node) => node.peers.next(peers))
        world.run(15_000)
        expect([values, heard!.length]).toEqual([[true], 1])
      }))
  })

  it.each(['uses no service or topic', 'serves requests'] as const)(
    'a first wait is true although the connections to a busy worker that %s break',
    (role) =>
      beside(role, (world) => {
        publishAndWait(world, Other)
        keepBusy(world, 1_000, 500)
        // The simulated network ends the silent connections of lazy sessions during the next wait.
        world.run(4_800)
        expect(publishAndWait(world).isTrue).toBe(true)
      }),
  )

  it(
    'a first wait is true beside a worker whose many patterns take seconds on a slow link',
    { tags: 'slow' },
    () =>
      beside('listens', (world) => {
        for (const n of upTo(8_000))
          world.as(WORKER, (node) => see(rx.listen(node, Other, `room-${n}`)))
        world.run(1_000)
        world.inject(`bandwidth 70000 ${WORKER}>1`)
        const { isTrue, tookMs } = publishAndWait(world)
        expect([isTrue, tookMs > 3_000]).toEqual([true, true])
      }),
  )

  it('a busy listener does not hold up the messages for the others', () =>
    beside('listens', (world, [heard]) => {
      world.pause(WORKER)
      world.as(1, (node) => {
        rx.publishOne(node, AnyNews, 'a', 1)
        see(rx.whenPublished(node, AnyNews))
      })
      world.run(100)
      expect(heard).toHaveLength(1)
    }))
})

/** The age of a backlog, and the warning about it. Virtual time has no slow code, so the test rations the time slices. */
import { asyncScheduler, interval, map, noop, take } from 'rxjs'
import { expect, it } from 'vitest'
import * as rx from '../../../../src/index.ts'
import { flowOf } from '../../../../src/services/flow/flow.ts'
import type { World } from '../../../../src/testing.ts'
import { AnyNews, type On, cluster } from '../cluster.ts'
import { withBus } from '../simulated-bus.ts'
import { warningsOf } from '../warnings-of.ts'

const Kept = rx.defineTopic({ name: 'kept', value: AnyNews.value, retain: 100 })
const ViaBus = rx.defineTopic({ name: 'bus', value: AnyNews.value, via: 'bus' })
const Other = rx.defineTopic({ name: 'other', value: AnyNews.value })

/** Node 1 listens, and needs 200 ms for a message. */
function tools(on: On, world: World) {
  const { slicer } = flowOf('test', world.node(1)).mesh
  function listen(topic: typeof AnyNews) {
    slicer.thread.defer = (work) => void asyncScheduler.schedule(work, 200)
    const endSlice = () => {
      slicer.isOver = true
      slicer.defer(noop)
    }
    on(1, (node) => rx.listen(node, topic, '>', { missed: noop }).pipe(map(endSlice)), 1_000)
  }
  const publish = (pid: number, topic: typeof AnyNews, count: number, value: unknown = 0) =>
    on(
      pid,
      (node) =>
        interval(100).pipe(
          take(count),
          map(() => value),
          rx.publish(node, topic, 'a'),
        ),
      0,
    )
  const ageMs = () => world.as(1, (node) => node.stats().flow?.backlogAgeMs)
  return { world, listen, publish, ageMs, warnings: warningsOf(world.node(1)) }
}

const run = (body: (all: ReturnType<typeof tools>) => void) =>
  cluster((on, world) => body(tools(on, world)), { peers: 2 })

it.each([
  ['a topic', AnyNews, 0],
  ['large messages, which wait in their queue', AnyNews, new Uint8Array(100_000)],
  ['a retained topic', Kept, 0],
  ['a topic via the bus', ViaBus, 0],
])('the age follows the oldest of %s, and warns once', (_, topic, value) => {
  if (topic === ViaBus) withBus()
  run(({ world, listen, publish, ageMs, warnings }) => {
    listen(topic)
    publish(1, topic, 140, value)
    world.run(8_000)
    expect([ageMs(), warnings]).toEqual([expect.closeTo(4_000, -3), []])
    expect(world.as(1, (node) => rx.metricsText(node))).toMatch(
      /^rx_cluster_topic_backlog_age_seconds\S* [34]/m,
    )
    world.run(25_000)
    expect([ageMs(), warnings]).toEqual([0, [expect.stringContaining('node 1 keeps publishing')]])
  })
})

it.each([
  [0, 0],
  [140, 1],
])("beside a peer's backlog, %i own messages give %i warnings", (own, count) =>
  run(({ world, listen, publish, ageMs, warnings }) => {
    listen(AnyNews)
    publish(2, AnyNews, 140)
    publish(1, Other, own)
    world.run(14_000)
    expect([ageMs(), warnings.length]).toEqual([expect.closeTo(7_000, -3), count])
  }),
)

it.each([
  ['pause 1', 'resume 1', 7_000],
  ['pause 1', 'resume 1', 20_000],
  ['partition 1|2', 'heal', 7_000],
  ['partition 1|2', 'heal', 20_000],
])('what arrives after "%s" and "%s", %i ms later, gives no warning', (fault, end, ms) =>
  run(({ world, listen, publish, ageMs, warnings }) => {
    listen(AnyNews)
    publish(1, Other, 500)
    publish(2, AnyNews, 150)
    world.run(300)
    world.inject(fault)
    world.run(ms)
    world.inject(end)
    world.run(20_000)
    expect(ageMs()).toBeGreaterThan(8_000)
    expect(warnings).toEqual([])
  }),
)

it('a backlog that begins just after a lost peer has returned gives no warning', () =>
  run(({ world, listen, publish, ageMs, warnings }) => {
    listen(AnyNews)
    publish(2, AnyNews, 1)
    world.run(1_000)
    world.inject('partition 1|2')
    world.run(20_000)
    world.inject('heal')
    // By then the link has forgotten its silence, but a slow replay may still be under way.
    world.run(13_000)
    publish(2, AnyNews, 140)
    publish(1, Other, 140)
    world.run(14_000)
    expect([ageMs(), warnings]).toEqual([expect.closeTo(7_000, -3), []])
  }))

it('the whole of a large burst counts from its publication', () =>
  run(({ world, listen, ageMs }) => {
    listen(AnyNews)
    for (let count = 0; count < 70; count++)
      world.as(1, (node) => rx.publishOne(node, AnyNews, 'a', new Uint8Array(100_000)))
    world.run(13_000)
    expect(ageMs()).toBeCloseTo(13_000, -3)
  }))

it("a node that publishes rarely is not blamed for a peer's backlog", () =>
  run(({ world, listen, publish, ageMs, warnings }) => {
    listen(AnyNews)
    publish(2, AnyNews, 140)
    for (let count = 0; count < 6; count++) {
      publish(1, Other, 1)
      world.run(3_000)
    }
    expect(ageMs()).toBeGreaterThan(8_000)
    expect(warnings).toEqual([])
  }))

it('the history of a retained topic gives no warning', () =>
  run(({ world, listen, publish, ageMs, warnings }) => {
    publish(2, Kept, 100)
    world.run(11_000)
    publish(1, Other, 200)
    listen(Kept)
    world.run(15_000)
    expect(ageMs()).toBeGreaterThan(8_000)
    expect(warnings).toEqual([])
  }))

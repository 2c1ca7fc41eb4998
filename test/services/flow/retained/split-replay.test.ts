/** The replay of kept messages after a split must not delay the fetch of retained values. */
import { noop } from 'rxjs'
import { expect, it } from 'vitest'
import * as rx from '../../../../src/index.ts'
import { AnyNews, cluster, upTo } from '../cluster.ts'

const Counts = rx.defineTopic({ name: 'counts', value: AnyNews.value, retain: 1 })

it.each([
  ['cut 1-4', 3],
  ['partition 1,2|3,4', 2],
  ['partition 1,2|3,4', 3],
])('after "%s", live messages do not wait long for node %i, which stalls', (fault, stalled) =>
  cluster(
    (on, world) => {
      for (const pid of world.pids) {
        on(pid, (node) => node.deadLetters)
        on(pid, (node) => rx.retainedMap(node, Counts))
      }
      const heard = on(4, (node) => rx.listen(node, AnyNews, '>', { missed: noop })).values
      const send = (value: string) =>
        world.as(1, (node) => rx.publishOne(node, AnyNews, 'a', value))
      send('before')
      world.run(1_000)
      world.inject(fault)
      world.run(12_000)
      send('kept')
      world.run(1_000)
      world.inject(`heal; pause ${stalled}`)
      world.runUntil(() => world.node(1).links.value.get(4)?.state === 'up', 20_000)
      send('live')
      world.run(500)
      expect(heard.map(({ msg }) => msg)).toEqual(['before', 'kept', 'live'])
      world.resume(stalled)
    },
    { peers: 4 },
  ),
)

it('live messages do not wait for an open fetch from a node that went silent before the heal', () =>
  cluster(
    (on, world) => {
      for (const pid of world.pids) {
        on(pid, (node) => node.deadLetters)
        on(pid, (node) => rx.retainedMap(node, Counts, 'a.*'))
      }
      const heard = on(4, (node) => rx.listen(node, AnyNews, '>', { missed: noop })).values
      const send = (value: string) =>
        world.as(1, (node) => rx.publishOne(node, AnyNews, 'a', value))
      world.run(1_000)
      world.inject('cut 1-4')
      world.run(14_000)
      world.pause(3)
      send('kept')
      world.run(6_000)
      // The map of a new pattern fetches from node 3 too.
      on(1, (node) => rx.retainedMap(node, Counts, 'b.*'))
      world.heal()
      world.runUntil(() => world.node(1).links.value.get(4)?.state === 'up', 20_000)
      send('live')
      world.run(500)
      expect(heard.map(({ msg }) => msg)).toEqual(['kept', 'live'])
      world.resume(3)
    },
    { peers: 4 },
  ))

it('a replay does not wait for a fetch from a third node', () =>
  cluster(
    (on, world) => {
      for (const pid of world.pids) {
        on(pid, (node) => node.deadLetters)
        on(pid, (node) => rx.retainedMap(node, Counts))
      }
      const heard = on(4, (node) => rx.listen(node, AnyNews, '>', { missed: noop })).values
      const send = (value: string) =>
        world.as(1, (node) => rx.publishOne(node, AnyNews, 'a', value))
      world.run(1_000)
      world.partition([1, 2], [3, 4])
      world.run(13_000)
      send('kept')
      for (const index of upTo(200))
        world.as(2, (node) => rx.publishOne(node, Counts, `row${index}`, 'x'.repeat(1_000)))
      world.run(1_000)
      // Node 4 takes four seconds to fetch the rows from node 2.
      world.inject('heal; bandwidth 50000 2>4')
      world.runUntil(() => world.node(1).links.value.get(4)?.state === 'up', 20_000)
      world.run(500)
      expect(heard.map(({ msg }) => msg)).toEqual(['kept'])
    },
    { peers: 4 },
  ))

it.each([
  [500, 400],
  [3_000, 650],
])('a node that closes after %i ms hands over %i retained values before a large replay', (afterMs, count) =>
  cluster(
    (on, world) => {
      for (const pid of world.pids) {
        on(pid, (node) => node.deadLetters)
        on(pid, (node) => rx.listen(node, AnyNews, '>', { missed: noop }))
        world.as(pid, (node) => rx.publishOne(node, AnyNews, 'a', 'first'))
      }
      on(1, (node) => rx.retainedMap(node, Counts))
      const rows = world.as(4, (node) => rx.retainedMap(node, Counts))
      on(4, () => rows)
      world.run(1_000)
      world.partition([1, 2], [3, 4])
      world.run(13_000)
      world.as(1, (node) => {
        for (const index of upTo(count)) {
          rx.publishOne(node, AnyNews, 'a', 'x'.repeat(2_000))
          rx.publishOne(node, Counts, `row${index}`, 'x'.repeat(1_000))
        }
      })
      world.run(1_000)
      // The rows alone take almost all the time until the close ends.
      world.inject('heal; bandwidth 100000')
      world.runUntil(() => world.node(1).links.value.get(4)?.state === 'up', 20_000)
      world.run(afterMs)
      world.as(1, (node) => void node.close())
      world.run(30_000)
      expect(rows.values.size).toBe(count)
    },
    { peers: 4 },
  ))

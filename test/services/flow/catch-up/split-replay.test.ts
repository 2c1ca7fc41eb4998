/** The replay of kept messages after a split must not delay the fetch of retained values. */
import { noop, of } from 'rxjs'
import { expect, it } from 'vitest'
import * as rx from '../../../../src/index.ts'
import { AnyNews, Work, cluster, upTo } from '../cluster.ts'

const Counts = rx.defineTopic({ name: 'counts', value: AnyNews.value, retain: 1 })
const KEYS = 12

/** Serves counters with one owner per key. The reply is the new count. */
function serveCounts(node: rx.ClusterNode) {
  const counts = rx.retainedMap(node, Counts)
  counts.subscribe()
  function add({ msg: key }: { msg: number }) {
    const count = Number(counts.values.get(`${key}`) ?? 0) + 1
    rx.publishOne(node, Counts, `${key}`, count)
    return of(count)
  }
  return rx.handle(node, Work, add, { offer: true })
}

it.each([
  [1, 0],
  [3, 0],
  [10, 0],
  [10, 20],
])('a replay of %i × 20 kB beside a fetch of %i kB undoes no update on a slow link', (size, kB) =>
  cluster(
    (on, world) => {
      const heard = world.pids.map((pid) => {
        on(pid, (node) => node.deadLetters)
        on(pid, serveCounts)
        return on(pid, (node) => rx.listen(node, AnyNews, '>', { missed: noop })).values
      })
      const replies = upTo(KEYS).map((): number[] => [])
      function countUp(caller: number, calls: number) {
        for (const index of upTo(calls)) {
          const key = index % KEYS
          const call = (node: rx.ClusterNode) =>
            rx.request(node, rx.oneOf({ key: `${key}` }), Work, key)
          world.as(caller, (node) => call(node).subscribe(({ msg }) => replies[key]!.push(msg)))
          world.run(100)
        }
      }
      world.run(1_000)
      world.partition([1, 2], [3, 4])
      world.run(13_000)
      for (const pid of world.pids.flatMap((one) => upTo(size).map(() => one)))
        world.as(pid, (node) => rx.publishOne(node, AnyNews, 'a', 'x'.repeat(20_000)))
      const row = 'x'.repeat(1_000)
      for (const index of upTo(kB))
        world.as(1, (node) => rx.publishOne(node, Counts, `row${index}`, row))
      countUp(1, 4 * KEYS)
      world.heal()
      world.inject('bandwidth 50000')
      // By now the two sides have met again. Node 3 has missed all updates so far.
      world.run(1_000 + 20 * kB)
      countUp(3, 6 * KEYS)
      world.run(15_000)

      expect(replies).toEqual(replies.map(() => upTo(10).map((index) => index + 1)))
      expect(heard.map(({ length }) => length)).toEqual(world.pids.map(() => 4 * size))
    },
    { peers: 4, limits: { maxStallMs: 60_000 } },
  ),
)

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
    { peers: 4, limits: { maxStallMs: 60_000 } },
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
    { peers: 4, limits: { maxStallMs: 60_000 } },
  ))

it('a node that closes while its replay waits for a fetch delivers its messages', () =>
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
      send('last')
      expect(heard).toEqual([])
      world.as(1, (node) => void node.close())
      world.run(10_000)
      expect(heard.map(({ msg }) => msg)).toEqual(['kept', 'last'])
    },
    { peers: 4, limits: { maxStallMs: 60_000, closeTimeoutMs: 1_000 } },
  ))

it('a closing node hands over its retained values before a large replay', () =>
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
        for (const index of upTo(400)) {
          rx.publishOne(node, AnyNews, 'a', 'x'.repeat(2_000))
          rx.publishOne(node, Counts, `row${index}`, 'x'.repeat(1_000))
        }
      })
      world.run(1_000)
      // The rows alone take four of the five seconds that a close may last.
      world.inject('heal; bandwidth 100000')
      world.runUntil(() => world.node(1).links.value.get(4)?.state === 'up', 20_000)
      world.run(500)
      world.as(1, (node) => void node.close())
      world.run(30_000)
      expect(rows.values.size).toBe(400)
    },
    { peers: 4, limits: { maxStallMs: 60_000 } },
  ))

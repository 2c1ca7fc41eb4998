/** The memory of the topic messages that wait for slow or lost peers. */
import { expect, it } from 'vitest'
import { seededRandom } from '../../../../src/common/base/seeded-random.ts'
import { DEFAULT_LIMITS } from '../../../../src/common/model/limits.ts'
import { BurstMemory } from '../../../../src/common/ports/facilities/burst-memory.ts'
import * as rx from '../../../../src/index.ts'
import { type Bytes, CellCodec, splitCells } from '../../../../src/services/flow/association/cells.ts'
import { flowOf } from '../../../../src/services/flow/flow.ts'
import { QueuedMessages } from '../../../../src/services/flow/topics/queued-messages.ts'
import { Pages } from '../../../../src/services/flow/topics/pages.ts'
import type { World } from '../../../../src/testing.ts'
import { AnyNews, type On, cluster, upTo } from '../cluster.ts'
import { warningsOf } from '../warnings-of.ts'

const MIB = 2 ** 20
const codec = new CellCodec(DEFAULT_LIMITS)
const topicOf = (name: string) => ({ ...AnyNews, name })
const storeOf = (world: World) => flowOf('test', world.node(1)).mesh.pages
const heldBy = (cells: Bytes[]) =>
  [...new Set(cells.map(({ memory }) => memory))].reduce((sum, { length }) => sum + length, 0)

it.each(upTo(8))('queues that share their messages behave as arrays (seed %i)', (seed) => {
  const random = seededRandom(seed)
  const below = (end: number) => Math.floor(random() * end)
  const store = new Pages(new BurstMemory())
  const peers = upTo(4).map(() => ({ queue: new QueuedMessages(store, 500), model: [] as string[] }))
  const read = (cells: Iterable<Bytes>) => Array.from(cells, (cell) => codec.decode(cell) as string)
  for (const number of upTo(3_000)) {
    const [choice, peer] = [below(100), peers[below(4)]!]
    if (choice < 80) {
      const topic = 'ab'.charAt(below(2))
      const text = `${topic}${number}`.padEnd(below(50) === 0 ? 20_000 : below(seed % 2 === 0 ? 80 : 2_000))
      const message = { topic, cell: codec.encode(text) }
      for (const { queue, model } of peers.filter((_, at) => below(1 + at ** 2) === 0)) {
        queue.push(message, below(9) === 0)
        model.push(text)
      }
    } else if (choice < 98 && peer.model.length > 0) {
      const taken = read(splitCells(peer.queue.shift({ count: 1 + below(20), bytes: 999 }))!)
      expect(taken).toEqual(peer.model.splice(0, taken.length))
    } else {
      const keeps = (topic: string) => topic !== (below(9) === 0 ? 'a' : '')
      const results: boolean[] = []
      peer.queue.markLost(below(2) === 0)
      peer.queue.retain((topic) => results[results.push(keeps(topic)) - 1]!, below(2) === 0)
      peer.model = peer.model.filter((_, at) => results[at])
      if (peer === peers[0]) {
        peer.queue.clear()
        peer.model = []
      }
    }
    expect(peer.queue.length).toBe(peer.model.length)
  }
  for (const { queue, model } of peers) {
    expect(read(queue.cells())).toEqual(model)
    const snapshot = queue.snapshot()
    while (queue.length > 0) queue.shift({ count: 9, bytes: 999 })
    expect(Array.from(snapshot, ([topic, cell]) => topic + read([cell]))).toEqual(model.map((text) => text.charAt(0) + text))
    expect([queue.bytes, queue.reservedBytes, queue.shares.size]).toEqual([0, 0, 0])
  }
  expect([store.lostBytes, store.bursts.bytes]).toEqual([0, 0])
})

it('a queue does not keep the messages of a faster one alive', () => {
  const store = new Pages(new BurstMemory())
  const [quiet, busy] = upTo(2).map(() => new QueuedMessages(store, MIB))
  for (const number of upTo(30_000))
    (number % 10 === 0 ? quiet : busy)!.push({ topic: 'a', cell: codec.encode('x'.repeat(200)) })
  busy!.clear()
  expect(heldBy([...quiet!.cells()]) / quiet!.bytes).toBeLessThan(1.2)
})

it.each([100, 8_200, 21_000])('counts the buffers that messages of %i bytes keep alive', (length) => {
  const store = new Pages(new BurstMemory())
  const queue = new QueuedMessages(store, MIB)
  for (let left = 4 * MIB; left > 0; left -= length) queue.push({ topic: 'a', cell: codec.encode('x'.repeat(length)) }, true)
  expect(store.bursts.bytes / heldBy([...queue.cells()])).toSatisfy((ratio: number) => ratio > 0.85 && ratio < 1.3)
})

/** Lets nodes 2 and up listen to the topics, and returns what each hears. */
function listenAll(on: On, world: World, names: string[]) {
  const heard = world.pids.slice(1).map((pid) =>
    names.map((name) => on(pid, (node) => rx.listen(node, topicOf(name), '>', { missed() {} }), 0).values),
  )
  on(1, rx.synced, 1_000)
  on(1, (node) => node.deadLetters)
  return () => heard.map((all) => all.flat().length)
}

it.each([3, 20])('%i instances keep one copy of small, interleaved messages, for equally long', (peers) =>
  cluster(
    (on, world) => {
      const counts = listenAll(on, world, ['a', 'b'])
      on(1, (node) => rx.listen(node, topicOf('local')))
      world.partition([1], world.pids.slice(1))
      world.run(12_000)
      for (const _ of upTo(10)) {
        world.as(1, (node) => {
          for (const _ of upTo(40))
            for (const name of ['a', 'local', 'b']) rx.publishOne(node, topicOf(name), 's', 'x'.repeat(200))
        })
        world.run(100)
      }
      const { publishers } = flowOf('test', world.node(1))
      const cells = publishers.receivers.flatMap((to) => [...publishers.queueOf(to)!.cells()])
      expect(heldBy(cells)).toBeLessThan(2 * 800 * 220)
      world.heal()
      world.run(10_000)
      expect(counts()).toEqual(upTo(peers - 1).map(() => 800))
      expect([storeOf(world).lostBytes, storeOf(world).bursts.bytes]).toEqual([0, 0])
    },
    { peers, limits: { topicBufBytes: 100_000 } },
  ),
)

it.each([
  ['half of bufBytes', {}, 1, 0, 32],
  ['its reserve, if the node has no memory for bursts', {}, 1, 256, 8],
  ['all of a small bufBytes', { bufBytes: 4 * MIB }, 1, 0, 4],
  ['8 MiB, if that exceeds half of bufBytes', { bufBytes: 12 * MIB }, 1, 0, 8],
  ['its reserve behind the bursts of other topics', {}, 4, 0, 8],
])('a topic may take %s', (_, limits, topics, usedMib, count) =>
  cluster(
    (on, world) => {
      const names = upTo(topics).map(String)
      listenAll(on, world, names)
      const last = on(2, (node) => rx.listen(node, topicOf(names.at(-1)!)), 500)
      storeOf(world).bursts.bytes += usedMib * MIB
      const body = new Uint8Array(MIB)
      world.as(1, (node) => {
        for (const name of names) for (const _ of upTo(40)) rx.publishOne(node, topicOf(name), 's', body)
      })
      world.run(5_000)
      expect(last.values.length).toBe(count)
      expect(storeOf(world).bursts.bytes).toBe(usedMib * MIB)
    },
    { peers: 2, limits },
  ),
)

it('small messages within their reserves are kept for all lost peers', () =>
  cluster(
    (on, world) => {
      const counts = listenAll(on, world, ['a', 'b', 'c'])
      world.partition([1], [2, 3, 4])
      world.run(12_000)
      world.as(1, (node) => {
        for (const value of upTo(4_000)) for (const name of 'abc') rx.publishOne(node, topicOf(name), 's', value)
      })
      world.heal()
      world.run(10_000)
      expect(counts()).toEqual([12_000, 12_000, 12_000])
    },
    { peers: 4, limits: { topicBufBytes: 50_000 } },
  ))

it('a lost peer gives the memory of its burst back to a connected one, and learns of its gap', () =>
  cluster((on, world) => {
    const gaps: rx.Missed[] = []
    const heard = [2, 3].map((pid) => on(pid, (node) => rx.listen(node, AnyNews, `${pid}`, { missed: (gap) => gaps.push(gap) })).values)
    on(1, rx.synced, 1_000)
    const warnings = warningsOf(world.node(1))
    const send = (pid: number, count: number) =>
      world.as(1, (node) => upTo(count).forEach(() => rx.publishOne(node, AnyNews, `${pid}`, new Uint8Array(MIB))))
    world.pause(3)
    send(3, 25)
    world.run(12_000)
    const { bursts } = storeOf(world)
    const others = 256 * MIB - bursts.bytes
    bursts.bytes += others
    send(2, 20)
    world.resume(3)
    world.run(10_000)
    expect(heard.map(({ length }) => length)).toEqual([20, 9])
    expect([gaps, bursts.bytes]).toEqual([[{ pid: 1, reason: 'dropped', count: 16 }], others])
    expect(warnings).toEqual([expect.stringContaining('connected peers need the memory')])
  }))

it('a forgotten instance causes no more dead letters, and learns of its gap if it returns', () =>
  cluster(
    (on, world) => {
      const gaps: rx.Missed[] = []
      on(2, (node) => rx.listen(node, AnyNews, '>', { missed: (gap) => gaps.push(gap) }))
      on(1, rx.synced, 500)
      const letters = on(1, (node) => node.deadLetters).values
      const send = () => world.as(1, (node) => upTo(5).forEach(() => rx.publishOne(node, AnyNews, 'a', 'x'.repeat(1_000))))
      world.pause(2)
      world.run(12_000)
      send()
      expect(letters).toHaveLength(4)
      world.as(1, (node) => node.removePeer(2))
      send()
      expect(letters).toHaveLength(4)
      world.as(1, (node) => node.addPeer(2))
      world.resume(2)
      world.run(10_000)
      expect(gaps).toContainEqual({ pid: 1, reason: 'dropped', count: 9 })
    },
    { limits: { topicBufBytes: 1_000 } },
  ))

it.each(['removePeer', 'close'] as const)('the dead letters of a long queue come in time slices at %s', (end) =>
  cluster(
    (on, world) => {
      listenAll(on, world, ['a'])
      const { environment } = flowOf('test', world.node(1)).mesh
      const monotonicMs = environment.monotonicMs.bind(environment)
      const values: unknown[] = []
      let [inTask, most] = [0, 0]
      environment.monotonicMs = () => monotonicMs() + values.length / 10
      world.as(1, (node) =>
        node.deadLetters.subscribe(({ envelope }) => {
          values.push((envelope.msg as { value: number }).value)
          if (inTask++ === 0) environment.microtask(() => (inTask = 0))
          most = Math.max(most, inTask)
        }),
      )
      world.pause(2)
      world.run(7_000)
      world.as(1, (node) => {
        for (const value of upTo(6_000)) rx.publishOne(node, topicOf('a'), 's', value)
        if (end === 'close') void node.close()
        else node.removePeer(2)
      })
      world.run(6_000)
      expect([values.join(), most < 500]).toEqual([upTo(6_000).join(), true])
    },
    { peers: 2 },
  ),
)

it('keeps a message whole that ends near the end of its page', () => {
  for (let length = 1_500; length < 1_540; length++) {
    const queue = new QueuedMessages(new Pages(new BurstMemory()), 500)
    // The first five fill about 64 KiB.
    const texts = [16_000, 16_000, 16_000, 16_000, length, 9].map((one) => 'x'.repeat(one))
    for (const text of texts) queue.push({ topic: 'a', cell: codec.encode(text) }, false)
    expect(Array.from(queue.cells(), (cell) => codec.decode(cell))).toEqual(texts)
  }
})

/** The recipe "Invalidate a cache" of the manual, in virtual time. */
import { readFileSync } from 'node:fs'
import { type ClusterNode, defineTopic, listen, publishOne, synced } from 'rx-cluster'
import { type World, simulate } from 'rx-cluster/testing'
import { interval, take } from 'rxjs'
import { describe, expect, it } from 'vitest'
import { z } from 'zod'
import { gapEnds } from '../../examples/services/gap-ends.js'
import { absolute } from '../docs/documents.ts'
import { fencesOf } from '../docs/fences.ts'

const Changed = defineTopic({ name: 'changed', value: z.number() })
const read = (path: string) => readFileSync(absolute(path), 'utf8')
const page = read('docs/services/shared-state.md')
const sampleWith = (text: string) => fencesOf(page).find(({ body }) => body.includes(text))!.body
const followChanges = new Function('node', 'cache', 'Changed', 'listen', sampleWith('listen(node, Changed'))
const followHeartbeats = new Function('node', 'cache', 'gapEnds', sampleWith('gapEnds(node).subscribe'))

/** Starts the manual's cache on a node. It loads what it lacks at once, so it holds every row. */
function cacheOf(node: ClusterNode, rows: number[], hasHeartbeats = true) {
  const cache = {
    values: [...rows],
    clears: 0,
    delete: (key: number) => (cache.values[key] = rows[key]!),
    clear() {
      cache.values = [...rows]
      cache.clears++
    },
  }
  node.deadLetters.subscribe()
  followChanges(node, cache, Changed, listen)
  if (hasHeartbeats) followHeartbeats(node, cache, gapEnds)
  return cache
}

/** Changes one row after another, every 100 ms. */
function writeRows(node: ClusterNode, rows: number[]) {
  interval(100)
    .pipe(take(rows.length))
    .subscribe((key) => {
      rows[key]!++
      publishOne(node, Changed, 'key', key)
    })
}

/** Runs a fault while node 1 writes, and returns the rows and the cache of node 2 after it. */
function runFault(seconds: number, cause: (world: World) => void, { hasHeartbeats = true, limits = {} } = {}) {
  const rows = Array.from({ length: 10 * seconds }, () => 0)
  let cache!: ReturnType<typeof cacheOf>
  simulate({ peers: 2, connected: true, limits }, (world) => {
    cache = world.as(2, (node) => cacheOf(node, rows, hasHeartbeats))
    // Like `joinCluster`, node 1 learns of the listeners before it publishes.
    world.as(1, (node) => synced(node).subscribe())
    world.run(1_500)
    cache.clears = 0
    world.as(1, (node) => cacheOf(node, rows, hasHeartbeats))
    world.as(1, (node) => writeRows(node, rows))
    world.run(1_100)
    cause(world)
    world.run(1_000 * seconds)
  })
  expect(rows).not.toContain(0)
  return { rows, cache }
}

it('keeps the cache while nothing fails, also when another instance starts', () => {
  const { rows, cache } = runFault(5, () => {})
  expect(cache).toMatchObject({ values: rows, clears: 0 })
})

it('drops a row that was changed before its writer knew of the new cache', () =>
  simulate({ peers: 2, connected: true }, (world) => {
    const rows = [0]
    for (const pid of [1, 2]) world.as(pid, (node) => synced(node).subscribe())
    world.run(1_500)
    const cache = world.as(2, (node) => cacheOf(node, rows, false))
    rows[0] = 1
    world.as(1, (node) => publishOne(node, Changed, 'key', 0))
    world.run(1_000)
    expect(cache.values).toEqual([1])
  }))

describe.each([
  ['are kept', {}],
  ['outlast maxStallMs', { maxStallMs: 1_000 }],
  ['are not kept', { maxStallMs: 0 }],
])('if the messages %s', (_, limits) => {
  it.each(['cut 1-2', 'cut 1>2', 'cut 2>1'])('missed alone repairs the cache after "%s"', (fault) => {
    const cut = (world: World) => {
      world.inject(fault)
      world.run(40_000)
      world.heal()
    }
    const { rows, cache } = runFault(50, cut, { hasHeartbeats: false, limits })
    expect(cache).toMatchObject({ values: rows, clears: 2 })
  })
})

it('missed alone repairs the cache if the writer first publishes during the partition', () => {
  const rows = [0, 0, 0]
  simulate({ peers: 2, connected: true, limits: { maxStallMs: 0 } }, (world) => {
    world.as(1, (node) => cacheOf(node, rows, false))
    const cache = world.as(2, (node) => cacheOf(node, rows, false))
    world.run(1_000)
    world.partition([1], [2])
    world.run(20_000)
    world.as(1, (node) => writeRows(node, rows))
    world.run(1_000)
    world.heal()
    world.run(10_000)
    expect(cache.values).toEqual([1, 1, 1])
  })
})

it.each([
  { hasHeartbeats: false, values: [0, 0, 0] },
  { hasHeartbeats: true, values: [1, 1, 1] },
])('only heartbeats reveal a writer that has died across a partition: $hasHeartbeats', ({ hasHeartbeats, values }) => {
  const rows = [0, 0, 0]
  simulate({ peers: 4, connected: true }, (world) => {
    const [cache] = [1, 2, 3, 4].map((pid) => world.as(pid, (node) => cacheOf(node, rows, hasHeartbeats)))
    world.run(2_000)
    world.partition([1, 2], [3, 4])
    world.run(20_000)
    world.as(4, (node) => writeRows(node, rows))
    world.run(1_000)
    world.crash(4)
    world.heal()
    world.run(10_000)
    expect(cache!.values).toEqual(values)
  })
})

it('repairs the cache after a gap between two heartbeats', () => {
  const { rows, cache } = runFault(5, (world) => {
    const peers = world.node(2).peers.value
    world.as(2, (node) => node.removePeer(1))
    world.run(300)
    world.as(2, (node) => node.peers.next(peers))
  })
  expect(cache.values).toEqual(rows)
})

it('repairs the cache if a writer has started less than a heartbeat before it is reached', () => {
  const rows = [0, 0, 0]
  simulate({ peers: 2, connected: true }, (world) => {
    const peers = world.node(1).peers.value
    world.as(1, (node) => node.removePeer(2))
    const cache = world.as(2, (node) => cacheOf(node, rows))
    world.as(1, (node) => cacheOf(node, rows))
    world.as(1, (node) => writeRows(node, rows))
    world.run(400)
    world.as(1, (node) => node.peers.next(peers))
    world.run(2_000)
    expect(cache.values).toEqual([1, 1, 1])
  })
})

it('keeps the cache if another instance calls gapEnds twice', () => {
  const { cache } = runFault(5, (world) => world.as(1, (node) => gapEnds(node).subscribe()))
  expect(cache.clears).toBe(0)
})

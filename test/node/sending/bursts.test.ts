/** Bursts with the default `bufSize`: their memory, and the reports of their dead letters. */
import { range } from 'rxjs'
import { describe, expect, it } from 'vitest'
import type { BurstMemory } from '../../../src/common/ports/facilities/burst-memory.ts'
import * as rx from '../../../src/index.ts'
import { decodeConfig } from '../../../src/node/config/decode-config.ts'
import { nodeConfig } from '../../../src/node/config/node-config.ts'
import { reserveOf } from '../../../src/common/model/limits.ts'
import { SendBuffer } from '../../../src/node/protocol/session/send-buffer.ts'
import { flowOf } from '../../../src/services/flow/flow.ts'
import { type World as SimWorld, simulate } from '../../../src/testing.ts'
import { World } from '../world.ts'

const MIB = 2 ** 20
const upTo = (length: number) => Array.from({ length }, (_, index) => index)
const burstsOf = (node: rx.ClusterNode): BurstMemory => flowOf('test', node).mesh.pages.bursts
const queuedFor = (node: rx.ClusterNode, pid: number) => node.stats().peers.get(pid)!.queued
const send = (node: rx.ClusterNode, pid: number, count: number) =>
  range(0, count).pipe(rx.toPeer(pid)).subscribe(node.outbox)

/** Node 1 has a connected peer 2, and the absent peers 3 and 4. */
function open(settings = {}) {
  const world = new World()
  const [node, peer] = [world.open(1, [1, 2, 3, 4], settings), world.open(2, [1, 2])]
  const heard: unknown[] = []
  peer.inbox.subscribe(({ msg }) => heard.push(msg))
  world.run(1_000)
  return { world, node, heard, bursts: burstsOf(node) }
}

it('a connected peer gets a burst whole and in order, and its memory is released', () => {
  const { world, node, heard, bursts } = open()
  send(node, 2, 30_000)
  expect(bursts.bytes).toBeGreaterThan(25_000 * 100)
  world.run(1_000)
  expect([heard.join(), bursts.bytes]).toEqual([upTo(30_000).join(), 0])
})

it('an envelope with a shorter ttlMs expires in time behind others', () => {
  const { world, node } = open()
  const expired: unknown[] = []
  node.deadLetters.subscribe(({ envelope }) => expired.push(envelope.msg))
  for (const ttlMs of [2_000, 9_000, 1_000, 9_500]) node.outbox.next({ pid: 3, msg: ttlMs, ttlMs })
  world.run(3_000)
  expect(expired).toEqual([1_000, 2_000])
})

describe('the memory for bursts', () => {
  it('counts a broadcast once, apart from its place in each queue', () => {
    const bytesOf = (pid: number) => {
      const { node, bursts } = open()
      for (const _ of upTo(8_000)) node.outbox.next({ pid, msg: 'x'.repeat(1_000) })
      return bursts.bytes
    }
    const one = bytesOf(3)
    expect(one).toBeGreaterThan(3 * MIB)
    expect(bytesOf(rx.BROADCAST) / one).toBeLessThan(1.1)
  })

  it('counts the whole buffer that a small envelope keeps alive', () => {
    const { node, bursts } = open()
    send(node, 3, 5_000)
    for (const _ of upTo(100)) {
      node.outbox.next({ pid: 3, msg: 0 })
      for (const _ of upTo(16)) node.outbox.next({ pid: 2, msg: 'x'.repeat(1_000) })
    }
    expect(bursts.bytes).toBeGreaterThan(95 * 16 * 1024)
  })

  it.each([
    [127, [20_000, 5_000]],
    [256, [5_000, 5_000]],
  ])('with %i MiB in use, leaves a connected and a further absent peer %j', (usedMib, counts) => {
    const { node, bursts } = open()
    bursts.bytes = usedMib * MIB
    for (const pid of [3, 2, 4]) send(node, pid, 20_000)
    expect([queuedFor(node, 2), queuedFor(node, 4)]).toEqual(counts)
    expect(bursts.bytes).toBeLessThanOrEqual(256 * MIB)
  })

  it.each([
    ['drop-newest', 0],
    ['drop-oldest', 15_000],
  ] as const)('is taken back from a peer that has paused, with %s', (overflow, first) =>
    simulate({ peers: 3, connected: true, strict: false, limits: { overflow } }, (world) => {
      const heard = [2, 3].map((pid) => hear(world, pid))
      const node = world.node(1)
      world.pause(3)
      world.run(10)
      world.as(1, () => void node.outbox.next({ pid: 3, msg: new Uint8Array(8 * MIB) }))
      world.as(1, () => send(node, 3, 20_000))
      world.run(8_000)
      const others = 256 * MIB - burstsOf(node).bytes
      burstsOf(node).bytes += others
      world.as(1, () => send(node, 2, 15_000))
      world.resume(3)
      world.run(10_000)
      expect([heard[0]!.length, heard[1]!.length, heard[1]![1]]).toEqual([15_000, 5_001, first])
      expect([node.stats().dead, burstsOf(node).bytes]).toEqual([15_000, others])
    }),
  )

  it('lets drop-oldest drop only what pays for the new envelope, if absent peers have more than their half', () => {
    const { node, bursts } = open({ overflow: 'drop-oldest' })
    send(node, 3, 20_000)
    bursts.bytes += 200 * MIB
    const usedBytes = bursts.bytes
    send(node, 3, 1)
    expect(queuedFor(node, 3)).toBeGreaterThan(19_000)
    send(node, 3, 1_000)
    expect(bursts.bytes).toBeLessThanOrEqual(usedBytes)
  })

  it('covers the envelopes that a node sends to itself', () => {
    const { world, node, bursts } = open()
    const self = rx.withSelf(node)
    let count = 0
    self.inbox.subscribe(() => count++)
    for (const usedBytes of [0, 256 * MIB]) {
      bursts.bytes = usedBytes
      range(0, 10_000).pipe(rx.toPeer(1)).subscribe(self.outbox)
      world.run(100)
      expect(bursts.bytes).toBe(usedBytes)
    }
    expect(count).toBe(15_000)
  })

  it.each([
    ['an expiry', (world: World) => world.run(31_000)],
    ['a removal', (_: World, node: rx.ClusterNode) => node.removePeer(3)],
    ['a close', (world: World) => world.end()],
  ])('is released by %s', (_, end) => {
    const { world, node, bursts } = open()
    send(node, 3, 8_000)
    end(world, node)
    expect([bursts.bytes, node.stats().dead]).toEqual([0, 8_000])
  })

  it.each([6_000, 500_000])('does not limit a bufSize of %i that is set', (bufSize) => {
    const peers = [{ pid: 1, endpoint: 'inproc://one' }]
    const configs = [nodeConfig(decodeConfig({ peers, bufSize }), 1), nodeConfig(decodeConfig({ peers }), 1, { bufSize })]
    expect(configs.map(reserveOf)).toEqual([bufSize, bufSize])
    const { node, bursts } = open()
    const channel = node.channel('bulk', { bufSize })
    bursts.bytes = 256 * MIB
    range(0, 6_000).pipe(rx.toPeer(3)).subscribe(channel.outbox)
    expect(channel.stats().inFlight).toBe(6_000)
  })
})

function hear(world: SimWorld, pid: number) {
  const heard: unknown[] = []
  world.as(pid, (node) => node.inbox.subscribe(({ msg }) => heard.push(msg)))
  return heard
}

describe('many dead letters', () => {
  /** Each dead letter takes 0.1 ms. Returns them, and the number that each task has reported. */
  function slowlyReported(world: World, node: rx.ClusterNode) {
    const seen = { letters: [] as rx.DeadLetter[], tasks: [] as number[], isComplete: false }
    let isInTask = false
    node.deadLetters.subscribe({
      next: (letter) => {
        if (!isInTask) {
          isInTask = true
          seen.tasks.push(0)
          world.scheduler.schedule(() => (isInTask = false))
        }
        seen.letters.push(letter)
        seen.tasks[seen.tasks.length - 1]!++
      },
      complete: () => (seen.isComplete = true),
    })
    world.environment.monotonicMs = () => world.scheduler.now() + seen.letters.length / 10
    return seen
  }

  it.each([
    ['expired', (world: World) => world.run(31_000)],
    ['peer-removed', (_: World, node: rx.ClusterNode) => [3, 4].forEach(node.removePeer)],
    ['closed', (_: World, node: rx.ClusterNode) => void node.close()],
  ])('that are %s come in time slices, each once and in order', (reason, end) => {
    const { world, node } = open()
    const { letters, tasks } = slowlyReported(world, node)
    for (const pid of [3, 4]) send(node, pid, 8_000)
    end(world, node)
    world.run(10_000)
    for (const pid of [3, 4]) {
      const own = letters.filter(({ envelope }) => envelope.pid === pid)
      expect(own.map(({ envelope }) => envelope.msg).join()).toBe(upTo(8_000).join())
    }
    expect(new Set(letters.map((one) => one.reason))).toEqual(new Set([reason]))
    expect(Math.max(...tasks)).toBeLessThan(500)
  })

  it('are reported at once up to 5,000, for all peers together', () => {
    const { world, node } = open()
    const { letters } = slowlyReported(world, node)
    for (const pid of [3, 4]) send(node, pid, 4_000)
    for (const pid of [3, 4]) node.removePeer(pid)
    expect(letters.length).toSatisfy((count: number) => count >= 4_000 && count < 4_500)
  })

  it('are reported at least as fast as the application sends', () => {
    const { world, node } = open()
    const { tasks } = slowlyReported(world, node)
    send(node, 3, 8_000)
    node.removePeer(3)
    send(node, 4, 3_000)
    world.run(0)
    expect(Math.max(...tasks)).toBeGreaterThanOrEqual(2_999)
  })

  it('cause a warning at most once a minute, with their count', () => {
    const world = new World()
    const warnings: string[] = []
    Object.assign(world.environment, {
      warn: (text: string) => warnings.push(text.replace(/:.*/, '')),
      idleTimer: (work: () => void, ms: number) => world.scheduler.schedule(work, ms),
    })
    const node = world.open(1, [1, 2], { bufSize: 1, ttlMs: 1e9 })
    for (const [count, ms] of [[11, 30_000], [5, 29_000]] as const) {
      send(node, 2, count)
      world.run(ms)
    }
    expect(warnings.splice(0)).toEqual(['node 1 has an unhandled dead letter (queue-full)'])
    world.run(200_000)
    expect(warnings.splice(0)).toEqual(['node 1 has 14 more unhandled dead letters (queue-full)'])
    send(node, 2, 2)
    void node.close()
    world.run(200_000)
    expect(warnings.filter((text) => text.includes('unhandled'))).toHaveLength(1)
  })
})

it('a reply overtakes a long queue without reading all of it again', () => {
  const buffer = new SendBuffer<number>()
  let visits = 0
  const isReply = (item: number) => ++visits > 0 && item < 0
  for (const item of upTo(20_000)) buffer.push(item)
  for (const item of upTo(2_000)) {
    buffer.push(-1 - item)
    buffer.markSent(buffer.findQueued(isReply))
    expect(buffer.acknowledge()).toBe(-1 - item)
  }
  expect(visits).toBeLessThan(50_000)
  expect(buffer.drainQueued().join()).toBe(upTo(20_000).join())
})

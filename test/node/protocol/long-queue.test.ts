/** Expiry and cancellation in queues that are long enough for an index. */
import { describe, expect, it } from 'vitest'
import { seededRandom } from '../../../src/common/base/seeded-random.ts'
import { SendBuffer } from '../../../src/node/protocol/session/send-buffer.ts'

type Item = { id: number; expiresAtMs: number }
const isReply = ({ id }: Item) => id % 7 === 0
const idsOf = (items: (Item | undefined)[]) => items.map((item) => item?.id).join()

it.each([1, 2, 3, 4, 5, 6])('a long queue behaves as an array (seed %i)', (seed) => {
  const random = seededRandom(seed)
  const below = (end: number) => Math.floor(random() * end)
  const buffer = new SendBuffer<Item>()
  const all: Item[] = []
  const unacked: Item[] = []
  let queued: Item[] = []
  let stepsWithHoles = 0
  for (let nowMs = 0; nowMs < 4_000; nowMs++) {
    const choice = below(100)
    const isFilling = nowMs % 1_000 < 600
    if (choice < 30 && isFilling) {
      for (let count = below(8); count > 0; count--) {
        const ttlMs = [300, 300, 300, below(400), Infinity][below(5)]!
        const item = { id: all.length, expiresAtMs: nowMs + ttlMs }
        for (const list of [all, queued, buffer]) list.push(item)
      }
    } else if (choice < 45 && queued.length > 0) {
      const index = choice < 40 ? 0 : Math.max(0, queued.findIndex(isReply))
      const [item] = queued.splice(index, 1)
      buffer.markSent(index === 0 ? 0 : buffer.findQueued(isReply))
      unacked.push(item!)
    } else if (choice < 60 && unacked.length > 0) {
      expect(buffer.acknowledge()).toBe(unacked.shift())
    } else if (choice < 63 && queued.length > 0) {
      expect(buffer.dropOldestQueued()).toBe(queued.shift())
    } else if (choice < 80) {
      const item = all.at(-1 - below(300)) ?? { id: -1, expiresAtMs: 0 }
      expect(buffer.removeQueued(item)).toBe(queued.includes(item))
      queued = queued.filter((other) => other !== item)
    } else if (choice < 99) {
      const [expired, nextMs] = buffer.removeExpired(nowMs)
      expect(idsOf(expired)).toBe(idsOf(queued.filter((item) => item.expiresAtMs <= nowMs)))
      queued = queued.filter((item) => item.expiresAtMs > nowMs)
      expect(nextMs).toBe(Math.min(...queued.map((item) => item.expiresAtMs)))
    } else if (seed % 2 === 0) {
      buffer.requeueSent()
      queued.unshift(...unacked.splice(0))
    }
    expect(buffer.queued).toBe(queued.length)
    expect(buffer.queuedAt(0)).toBe(queued[0])
    if (buffer.queueEnd > buffer.queued) stepsWithHoles++
  }
  expect(idsOf(buffer.drainQueued())).toBe(idsOf(queued))
  expect(stepsWithHoles).toBeGreaterThan(1_000)
})

/** Counts the items that searches and scans look at. */
class CountingBuffer extends SendBuffer<Item> {
  visits = 0

  override queuedAt(index: number) {
    this.visits++
    return super.queuedAt(index)
  }

  override retain(keep: (item: Item) => boolean) {
    this.visits += this.queueEnd
    return super.retain(keep)
  }
}

describe.each([500, 5_000])('among %i items', (length) => {
  it.each([
    ['one ttlMs', () => length],
    ['a few shorter ones', (id: number) => (id % 10 === 0 ? length / 2 : length)],
    ['a few endless ones', (id: number) => (id % 100 === 0 ? Infinity : length)],
  ])('an expiry looks at few of them, with %s', (_, ttlOf) => {
    const buffer = new CountingBuffer()
    let expired = 0
    for (let id = 0; id < 5 * length; id++) {
      buffer.push({ id, expiresAtMs: id + ttlOf(id) })
      expired += buffer.removeExpired(id)[0].length
    }
    expect(expired).toBeGreaterThan(3.9 * length)
    expect(buffer.visits / expired).toBeLessThan(12)
  })

  it.each([
    ['oldest first', 1],
    ['newest first', length - 1],
    ['in no order', 317],
  ])('a cancellation looks at few of them, %s', (_, stride) => {
    const buffer = new CountingBuffer()
    const items = Array.from({ length }, (_, id) => ({ id, expiresAtMs: 1 }))
    for (const item of items) buffer.push(item)
    for (const { id } of items) buffer.removeQueued(items[(id * stride) % length]!)
    expect(buffer.queued).toBe(0)
    expect(buffer.visits / length).toBeLessThan(12)
  })

  it('a cancellation near the front reads nothing behind its item', () => {
    const buffer = new CountingBuffer()
    for (let id = 0; id < length; id++) buffer.push({ id, expiresAtMs: 1 })
    buffer.visits = 0
    expect(buffer.removeQueued(buffer.queuedAt(2)!)).toBe(true)
    expect(buffer.visits).toBeLessThan(12)
  })
})

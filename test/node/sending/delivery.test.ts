/** What becomes of a delivery that is cancelled, shared or queued again. */
import { afterEach, beforeEach, expect, it } from 'vitest'
import { BROADCAST } from '../../../src/common/model/pid.ts'
import { errorCodeOf, recordNotifications } from '../../operators/operator-harness.ts'
import { collect, msgs } from '../collect.ts'
import { Killable } from '../killable.ts'
import { type Settings, World } from '../world.ts'

let world: World
beforeEach(() => {
  world = new World()
})
afterEach(() => world.end())

/** Opens node 1, whose peer is not running yet. */
function openSender(settings: Settings = {}) {
  const one = world.open(1, [1, 2], settings)
  const dead = collect(one.deadLetters)
  return { one, reasons: () => dead.map(({ reason }) => reason) }
}

/** Starts node 2, and returns the messages that it gets. */
function receive() {
  const received = collect(world.open(2, [1, 2]).inbox)
  world.run(3_000)
  return msgs(received)
}

/** Lets a delivery wait to be sent again: its receiver has crashed, and the next one has paused. */
function deliveryInDoubt() {
  const { one } = openSender({ onRestart: 'resend', ttlMs: 10_000 })
  const transport = new Killable(world.transport())
  world.open(2, [1, 2], {}, transport).inbox.subscribe(() => transport.kill())
  world.run(1_000)
  // Its expiry passes while the next envelope is in flight, so that no other one is left to wait for.
  one.deliver({ pid: 2, msg: 'early', ttlMs: 100 }).subscribe({ error: () => {} })
  const delivery = one.deliver({ pid: 2, msg: 'pay' })
  const first = recordNotifications(delivery)
  world.run(1_000)
  world.open(2, [1, 2]).pause()
  world.run(3_000)
  expect(first.ended).toBeUndefined()
  return { delivery, first }
}

it('cancelled deliveries leave their room in the queue', () => {
  const { one } = openSender({ bufBytes: 1_000 })
  one.outbox.next({ pid: 2, msg: 'first' })
  const large = { pid: 2, msg: 'x'.repeat(600) }
  one.deliver(large).subscribe().unsubscribe()
  one.outbox.next(large)
  expect(receive()).toEqual(['first', large.msg])
})

it('a delivery goes on until its last subscriber leaves', () => {
  const { one, reasons } = openSender()
  const delivery = one.deliver({ pid: 2, msg: 'shared' })
  const staying = recordNotifications(delivery)
  delivery.subscribe().unsubscribe()
  expect([receive(), staying.ended, reasons()]).toEqual([['shared'], 'completed', []])
})

it('a delivery that has displaced an older envelope can be cancelled', () => {
  const { one, reasons } = openSender({ bufSize: 1, overflow: 'drop-oldest' })
  one.outbox.next({ pid: 2, msg: 'old' })
  one.deliver({ pid: 2, msg: 'new' }).subscribe().unsubscribe()
  expect([receive(), reasons()]).toEqual([[], ['queue-full', 'cancelled']])
})

it('a small envelope leaves as soon as a large one in front of it is cancelled', () => {
  const { one } = openSender({ windowBytes: 1_000 })
  const transport = new Killable(world.transport())
  world.open(2, [1, 2], {}, transport)
  world.run(1_000)
  // The receiver falls silent, so no acknowledgement makes the sender look at its queue.
  transport.killed = true
  one.outbox.next({ pid: 2, msg: 'in flight' })
  const large = one.deliver({ pid: 2, msg: 'x'.repeat(2_000) }).subscribe()
  one.outbox.next({ pid: 2, msg: 'small' })
  world.run(1)
  expect(one.stats().peers.get(2)).toMatchObject({ unacknowledged: 1, queued: 2 })
  large.unsubscribe()
  world.run(1)
  expect(one.stats().peers.get(2)).toMatchObject({ unacknowledged: 2, queued: 0 })
})

it('a cancelled delivery that may have arrived is not sent by a later subscriber', () => {
  const { delivery, first } = deliveryInDoubt()
  first.unsubscribe()
  expect(errorCodeOf(recordNotifications(delivery).error)).toBe('DELIVERY_UNKNOWN')
})

it('a delivery that is queued again still expires', () => {
  const { first } = deliveryInDoubt()
  world.run(7_000)
  expect(first.error).toMatchObject({ cause: { reason: 'expired', outcome: 'unknown' } })
})

it('a broadcast fails with its first error', () => {
  const one = world.open(1, [1, 2, 3])
  const seen = recordNotifications(one.deliver({ pid: BROADCAST, msg: 'a' }))
  one.removePeer(3)
  one.removePeer(2)
  expect(`${seen.error}`).toContain('to node 3')
})

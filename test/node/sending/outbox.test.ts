/** What the outbox and a peer's queue promise about their order and their limits. */
import { afterEach, beforeEach, expect, it } from 'vitest'
import { BROADCAST } from '../../../src/common/model/pid.ts'
import type { Outbox } from '../../../src/node/sending/outbox.ts'
import { collect } from '../collect.ts'
import { World, peerOf } from '../world.ts'

let world: World
beforeEach(() => {
  world = new World()
})
afterEach(() => world.end())

it('a queue that has dropped many old envelopes still holds bufSize', () => {
  const one = world.open(1, [1, 2], { bufSize: 4, bufBytes: 2_000, overflow: 'drop-oldest' })
  const dead = collect(one.deadLetters)
  for (let count = 0; count < 100; count++) one.outbox.next({ pid: 2, msg: 'x'.repeat(100) })
  expect(dead).toHaveLength(96)
})

it('an envelope is queued before a subscriber of the outbox sees it', () => {
  const one = world.open(1, [1, 2])
  collect(one.deadLetters)
  const inFlight: number[] = []
  one.outbox.subscribe(() => inFlight.push(one.stats().inFlight))
  one.outbox.next({ pid: 2, msg: 'a' })
  expect(inFlight).toEqual([1])
})

it('a broadcast does not go to a peer that is added while it is sent', () => {
  const one = world.open(1, [1, 2], { bufSize: 1 })
  one.deadLetters.subscribe(({ reason }) => reason === 'queue-full' && one.addPeer(peerOf(3)))
  one.outbox.next({ pid: 2, msg: 'fills the queue' })
  one.outbox.next({ pid: BROADCAST, msg: 'to the present peers' })
  expect(one.stats().inFlight).toBe(1)
})

it('an outbox that ends during an envelope shows it to all subscribers first', () => {
  const { outbox, deadLetters } = world.open(1, [1, 2])
  collect(deadLetters)
  outbox.subscribe(() => (outbox as Outbox).end())
  const seen = collect(outbox)
  outbox.next({ pid: 2, msg: 'last' })
  expect(seen).toEqual([{ pid: 2, msg: 'last' }])
})

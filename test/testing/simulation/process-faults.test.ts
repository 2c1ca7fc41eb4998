/** The faults `crash … losing` and `resume … inbox-first`, written by hand. */
import * as rx from 'rxjs'
import { describe, expect, it } from 'vitest'
import { type Fault, parseFault, renderFault, simulate, simulateAsync } from '../../../src/testing.ts'

const CLUSTER = { peers: 3, connected: true, strict: false } as const
const numbers = (length: number) => Array.from({ length }, (_, index) => index)

it.each(['crash 1 losing 2', 'crash 1 losing 2,3', 'resume 1 inbox-first'])('"%s" is written as it is read', (text) => {
  expect(parseFault(text).map(renderFault)).toEqual([text])
})

it.each<[unknown, string]>([
  ['crash 1 losing', 'crash 3 losing 1,2'],
  ['crash 1 losing 2,', 'is not a fault'],
  ['pause 1 losing 2', 'is not a fault'],
  ['pause 1 inbox-first', 'resume 2 inbox-first'],
  ['crash 1 losing 4', 'there is no node 4'],
  ['crash 1 losing 1', 'list only its receivers'],
  [{ type: 'crash', pid: 1, losing: 2 }, 'expected a fault'],
  [{ type: 'resume', pid: 1, isInboxFirst: 'yes' }, 'expected true or false'],
])('refuses the fault %j', (fault, message) => {
  expect(() => simulate(CLUSTER, (world) => world.inject(fault as Fault))).toThrow(message)
})

describe('a crash that loses sends', () => {
  it.each([1, 2, 3, 4, 5])('loses a tail without receipts, and the peer learns of the crash (seed %i)', (seed) => {
    simulate({ ...CLUSTER, seed, network: '(delay 2..6ms; reorder 10% 1>3)' }, (world) => {
      const heard: Record<number, unknown[]> = { 2: [], 3: [] }
      const confirmed: number[] = []
      for (const pid of [2, 3]) world.node(pid).inbox.subscribe(({ msg }) => heard[pid]!.push(msg))
      for (const msg of numbers(40)) {
        world.node(1).outbox.next({ pid: 2, msg })
        world.as(1, (node) => node.deliver({ pid: 3, msg }).subscribe(() => confirmed.push(msg)))
        world.run(1)
      }
      const arrived = heard[3]!.length
      world.inject('crash 1 losing 3')
      world.run(50)
      expect(heard).toEqual({ 2: numbers(40), 3: numbers(arrived) })
      expect(confirmed.length).toBeLessThanOrEqual(arrived)
      expect(world.node(3).links.value.get(1)?.state).toBe('down')
    })
  })

  it.each([['crash 1', 1], ['crash 1 losing 2', 0]])('"%s" leaves %i of the receipts that it had sent', (fault, count) => {
    simulate({ ...CLUSTER, network: '(delay 100ms 1>2)' }, (world) => {
      const receipts: unknown[] = []
      world.node(1).inbox.subscribe()
      const receipt = world.node(2).deliver({ pid: 1, msg: 'a' })
      receipt.pipe(rx.takeUntil(rx.timer(200))).subscribe((one) => receipts.push(one))
      world.run(50)
      world.inject(fault)
      world.run(200)
      expect(receipts).toHaveLength(count)
    })
  })

  it('keeps what has reached a paused node', () => {
    simulate({ ...CLUSTER, network: '(pause 2)---(crash 1 losing 2)-(resume 2)' }, (world) => {
      world.sends(1, '-a')
      world.expectInbox(2).toBe('------a')
    })
  })
})

it.each([['resume 2', 0], ['resume 2 inbox-first', 300]])('after "%s", %i of 300 messages precede a timer', async (fault, count) => {
  await simulateAsync(CLUSTER, async (world) => {
    const seen: unknown[] = []
    world.as(2, (node) => {
      node.inbox.subscribe(({ msg }) => seen.push(msg))
      setTimeout(() => seen.push('timer'), 10)
    })
    world.pause(2)
    for (const msg of numbers(300)) world.node(1).outbox.next({ pid: 2, msg })
    await world.sleep(100)
    world.inject(fault)
    await world.sleep(10)
    expect(seen.indexOf('timer')).toBe(count)
  })
})

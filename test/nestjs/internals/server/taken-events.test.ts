/** What a server remembers of its events. These tests read internals, so `check:package` cannot run them. */
import { expect, it } from 'vitest'
import { EventQueues } from '../../../../src/nestjs/server/event-queues.ts'
import { TakenEvents } from '../../../../src/nestjs/server/taken-events.ts'

it('recognises a repeat among events that have come out of order', () => {
  const taken = new TakenEvents()
  const areNew = [5, 3, 5, 4, 3].map((id) => taken.take({ pattern: 'sale', id, from: 'a' }))
  expect(areNew).toEqual([true, true, false, true, false])
})

it('a backlog is full only while a sender waits', () => {
  const queues = new EventQueues(1)
  const running: (() => void)[] = []
  const text = 'x'.repeat(9 * 2 ** 20)
  for (let count = 0; count < 4; count++)
    queues.add('a', { text, packet: { pattern: 'paid' }, call: {} as never, run: (end) => void running.push(end), confirm: () => {} })
  const states = [0, 1, 2].map(() => {
    running.shift()!()
    return queues.isFull
  })
  expect([states, running.length]).toEqual([[true, true, false], 1])
})

import { expect, it } from 'vitest'
import { JobQueue, PLACES, type Place } from '../../../src/services/flow/presence/job-queue.ts'

/** Returns the ids of the places that go on running. */
function survivors(...places: Place[]): string[] {
  const queue = new JobQueue()
  queue.apply({
    type: 'state',
    entries: places.map((value) => ({ ref: value.id, value })),
  } as never)
  return places.filter((place) => queue.mayRun(place)).map(({ id }) => id)
}
const running = (id: string, ticket: number, ranMs: Record<string, number>): Place => ({
  id,
  ticket,
  isRunning: true,
  ranMs,
})

it('keeps the job that has run longer, once both have published their times', () => {
  expect(survivors(running('a', 1, {}), running('b', 2, { a: 900 }))).toEqual(['a', 'b'])
  expect(survivors(running('a', 1, { b: 5 }), running('b', 2, { a: 900 }))).toEqual(['b'])
  expect(survivors(running('a', 1, { b: 5 }), running('b', 2, { a: 5 }))).toEqual(['a'])
})

it('never changes a time that a rival may have read, and drops it with that rival', () => {
  const queue = new JobQueue()
  const entry = { ref: 'b', value: running('b', 2, {}) }
  queue.apply({ type: 'state', entries: [entry] } as never)
  const own = queue.withTimes(running('a', 1, {}), 10)
  expect([own.ranMs, queue.withTimes(own, 20)]).toEqual([{ b: 10 }, own])
  queue.apply({ type: 'changes', changes: [{ ...entry, type: 'leave' }] } as never)
  expect(queue.withTimes(own, 30).ranMs).toEqual({})
})

it('accepts a place without times, as a recording of 0.4.0 has it', () => {
  expect(PLACES.value({ ticket: 1, id: 'a', isRunning: true })).toBe(true)
})

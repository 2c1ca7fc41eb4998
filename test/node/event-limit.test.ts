/** The bound of events that others can cause at will. */
import { expect, it } from 'vitest'
import { type BoundedEvent, EventLimit } from '../../src/node/event-limit.ts'

const badFrame = (pid: number) => ({ type: 'bad-frame', pid, detail: 'x' }) as const

it('of one pid emits 32 events of a type at once, then one per second', () => {
  let nowMs = 0
  const limit = new EventLimit(() => nowMs)
  const emitted: (string | undefined)[] = []
  const admit = (event: BoundedEvent): void => {
    const admitted = limit.admit(event)
    if (admitted !== undefined) emitted.push(admitted.detail)
  }
  const restarted = { type: 'peer-restarted', pid: 2, incarnation: '00000000000000aa' } as const
  for (let count = 0; count < 100; count++) admit(restarted as BoundedEvent)
  expect(emitted).toEqual(Array(32).fill(undefined))
  nowMs = 1_000
  admit(restarted as BoundedEvent)
  expect(emitted.slice(32)).toEqual(['earlier events suppressed: 68'])
})

it('of very many pids emits 8,192 events of a type, then ten per second, and counts the rest', () => {
  let nowMs = 0
  const limit = new EventLimit(() => nowMs)
  const emitted = Array.from({ length: 20_000 }, (_, pid) => limit.admit(badFrame(pid)))
  expect(emitted.filter((event) => event !== undefined)).toHaveLength(8_192)
  nowMs = 100
  const detail = 'x (earlier events suppressed: 11808)'
  expect(limit.admit(badFrame(50_000))).toEqual({ ...badFrame(50_000), detail })
})

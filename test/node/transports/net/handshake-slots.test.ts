/** Handshake slots: how many handshakes run at once, and which is next. */
import { describe, expect, it } from 'vitest'
import { HandshakeSlots } from '../../../../src/node/transports/net/handshake-slots.ts'

describe('HandshakeSlots', () => {
  it('starts as many as there are slots, and the others in order', () => {
    const slots = new HandshakeSlots(2)
    const started: number[] = []
    const starts = [0, 1, 2, 3, 4].map((n) => () => void started.push(n))
    for (const start of starts) slots.request(start)
    expect(started).toEqual([0, 1])
    expect(slots.cancel(starts[2]!)).toBe(true)
    expect(slots.cancel(starts[0]!)).toBe(false)
    slots.release()
    expect(started).toEqual([0, 1, 3])
    slots.release()
    slots.release()
    expect(started).toEqual([0, 1, 3, 4])
    slots.release()
    slots.request(() => void started.push(5))
    expect(started.at(-1)).toBe(5)
  })

  it('are lent for 0.1 s, so that silent addresses stop no others, and longer where all are slow', () => {
    const slots = new HandshakeSlots(2)
    expect(slots.slotMs).toBe(100)
    const afterMany = (durationMs: number): number => {
      for (let count = 0; count < 40; count++) slots.succeeded(durationMs)
      return Math.round(slots.slotMs)
    }
    expect([5, 80, 2_000, 5].map(afterMany)).toEqual([100, 319, 1_000, 100])
  })
})

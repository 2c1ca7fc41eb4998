/** Messages that wait for the time of their listeners, and calls that wait behind them. */
import { describe, expect, it } from 'vitest'
import { Arrivals } from '../../../../src/services/flow/association/arrivals.ts'
import type { Bytes } from '../../../../src/services/flow/association/cells.ts'
import type { Message } from '../../../../src/services/flow/association/packet.ts'
import { TimeSlicer } from '../../../../src/services/flow/time-slicer.ts'
import { Backlog } from '../../../../src/services/flow/topics/backlog.ts'
import { manualTime, upTo } from '../manual-time.ts'

describe('a backlog', () => {
  function setUp() {
    const time = manualTime()
    const slicer = new TimeSlicer(time.environment)
    const backlog = new Backlog(slicer)
    const memory = Uint8Array.from(upTo(100))
    const cell = (start: number, length = 1): Bytes => ({ memory, start, end: start + length })
    const log: unknown[] = []
    const deliver = (one: Bytes) => void log.push(one.memory[one.start])
    return { time, slicer, backlog, memory, cell, log, deliver }
  }

  it('delivers at once while there is time', () => {
    const { backlog, cell, log, deliver } = setUp()
    backlog.add([], deliver)
    backlog.add([cell(1), cell(2)], deliver)
    backlog.addLent(cell(3), (one) => () => log.push(`work ${one.start}`) > 0)
    expect([log, backlog.bytes, backlog.sinceMs]).toEqual([[1, 2, 'work 3'], 0, Infinity])
  })

  it('keeps its order, its age and a copy of what is lent, and counts the bytes that wait', () => {
    const { time, slicer, backlog, memory, cell, log, deliver } = setUp()
    backlog.onShrunk = () => log.push(`${backlog.bytes} left`)
    slicer.isOver = true
    backlog.after([], deliver)
    expect(backlog.isEmpty).toBe(true)
    backlog.addLent(cell(5), deliver)
    time.block(1)
    backlog.add([cell(10, 4), cell(14, 6)], deliver)
    backlog.after(['a', 'b'], (name) => log.push(name))
    slicer.isOver = false
    backlog.addLent(cell(6), deliver)
    memory.fill(0, 5, 7)
    expect([log, backlog.bytes, backlog.sinceMs]).toEqual([[], 65 + 138 + 65, 1_000])
    time.run()
    expect(log).toEqual([5, '203 left', 10, 14, '65 left', 'a', 'b', 6, '0 left'])
  })

  it('goes on in later turns with the cells and the work that are left', () => {
    const { time, backlog, cell, log } = setUp()
    backlog.add(
      upTo(20).map((start) => cell(start)),
      ({ start }) => {
        let steps = start === 10 ? 3 : 1
        return () => (time.block(20), log.push(start), --steps === 0)
      },
    )
    expect(log.length).toBeLessThan(10)
    time.run()
    expect([log, backlog.bytes]).toEqual([upTo(20).toSpliced(10, 0, 10, 10), 0])
  })

  it('delivers beyond 32 MiB even if the time is over', () => {
    const { slicer, backlog, cell, log, deliver } = setUp()
    slicer.isOver = true
    for (const start of [1, 2]) backlog.add([cell(start, 16 * 2 ** 20 - 64)], deliver)
    expect(log).toEqual([])
    backlog.add([cell(3)], deliver)
    expect(log).toEqual([1])
  })
})

describe('a message behind a backlog', () => {
  function setUp() {
    const time = manualTime()
    const handled: unknown[] = []
    const backlog = { sinceMs: time.nowMs }
    const arrivals = new Arrivals({
      slicer: new TimeSlicer(time.environment),
      catchUp: (message: unknown) => (message === 'free' ? Infinity : backlog.sinceMs),
      handle: (message) => void handled.push(message),
    })
    const add = (...names: string[]) =>
      names.forEach((name) => arrivals.add(name as unknown as Message))
    const turns = () => (upTo(8).forEach(() => time.step()), handled.splice(0))
    return { time, arrivals, backlog, add, turns, handled }
  }

  it('waits until that is empty, and holds up the later ones', () => {
    const { time, backlog, add, turns } = setUp()
    add('free', 'call', 'free')
    expect(turns()).toEqual(['free'])
    backlog.sinceMs = Infinity
    expect([turns(), time.tasks.size]).toEqual([['call', 'free'], 0])
  })

  it('waits for 150 ms at most, even if the backlog is a new one', () => {
    const { time, backlog, add, turns } = setUp()
    add('call')
    time.block(149)
    backlog.sinceMs = time.nowMs
    expect(turns()).toEqual([])
    time.block(1)
    expect(turns()).toEqual(['call'])
  })

  it('passes one that is 150 ms old', () => {
    const { time, add, handled } = setUp()
    time.block(150)
    add('call')
    expect(handled).toEqual(['call'])
  })

  it('is handed back when its association ends', () => {
    const { arrivals, backlog, add, turns } = setUp()
    add('call', 'free')
    backlog.sinceMs = Infinity
    expect([arrivals.drain(), turns()]).toEqual([['call', 'free'], []])
  })
})

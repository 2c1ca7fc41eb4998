/** The events that a violation depends on. */
import { describe, expect, it } from 'vitest'
import type { TraceEvent } from '../../../../src/node/recording/trace-event.ts'
import { annotate, causalHistoryOf } from '../../../../src/testing/explore/run/causal-history.ts'
import { call, hit, output, sent } from '../events.ts'

describe('the causal history of a violation', () => {
  const outputEvent = (atMs: number, pid: number, value: string) =>
    ({ atMs, type: 'output', pid, value }) as const
  const messageEvents = (atMs: number, from: number, to: number, msgId: number) =>
    [
      { atMs, type: 'sent', pid: from, to, msgId, msg: 'm' },
      { atMs: atMs + 2, type: 'received', pid: to, from, incarnation: 'i', msgId, msg: 'm' },
    ] as unknown as readonly [TraceEvent, TraceEvent]
  const [delivered, delivery] = messageEvents(10, 1, 2, 1)
  const [lost] = messageEvents(20, 1, 3, 2)
  const [late, lateDelivery] = messageEvents(30, 1, 3, 3)
  const [other, otherDelivery] = messageEvents(31, 3, 1, 4)
  const [inFlight] = messageEvents(99, 1, 3, 5)
  const tick = { atMs: 40, type: 'timer', pid: 2 } as const
  const idle = { atMs: 41, type: 'timer', pid: 3 } as const
  const fault = { atMs: 60, type: 'fault', fault: 'crash 3' } as const
  const end = outputEvent(100, 2, 'wrong')
  const trace = [
    delivered,
    delivery,
    lost,
    late,
    other,
    lateDelivery,
    otherDelivery,
    tick,
    idle,
    fault,
    inFlight,
    end,
  ]

  it('contains what happened before, across messages, and all faults', () => {
    const history = causalHistoryOf(annotate(trace), ({ event }) => event === end)
    expect(history.events).toEqual([delivered, delivery, tick, fault, end])
    expect(history).toMatchObject({ faults: 1, sends: 1, timers: 1 })
  })

  it('contains lost messages, but not those in flight or to other nodes', () => {
    const more = [...trace.slice(0, -2), ...messageEvents(90, 1, 2, 6), inFlight, end]
    const history = causalHistoryOf(annotate(more), ({ event }) => event === end)
    expect(history.events).toContain(lost)
    expect(history.events).toContain(otherDelivery)
    expect(history.events).not.toContain(late)
    expect(history.events).not.toContain(inFlight)
    expect(history).toMatchObject({ faults: 1, sends: 4, timers: 1 })
  })

  it('contains the sends that a crash has lost', () => {
    const crash = { ...fault, fault: 'crash 1 losing 3' }
    expect(causalHistoryOf(annotate([lost, crash, end]), ({ event }) => event === end).events).toEqual([lost, crash, end])
  })

  it('is the whole trace without a root event', () => {
    const history = causalHistoryOf(annotate(trace), () => false)
    expect(history.events).toEqual(trace)
    expect(history).toMatchObject({ faults: 1, sends: 5, timers: 2 })
  })
})

describe('the causal history of calls', () => {
  const root = output(9, 1, 'wrong')
  const historyOf = (...trace: TraceEvent[]) => causalHistoryOf(annotate(trace), ({ event }) => event === root)

  it('contains what any process did to a fake before it was read', () => {
    const [other, put, callback, get, late] = [call(1, 3, 'api.put'), call(2, 2, 'db.put'), call(3, 3, 'db.on', { type: 'callback' }), call(4, 1, 'db.get'), call(5, 3, 'db.put')]
    expect(historyOf(other, put, callback, get, late, root)).toMatchObject({ events: [put, get, root], calls: 2 })
  })

  it('is the whole trace if a call follows the last root', () => {
    expect(historyOf(call(1, 3, 'api.put'), root, call(10, 2, 'db.put')).events).toHaveLength(3)
  })

  it('counts no envelope that an isolation loses as a fault', () => {
    const event = sent(1, 2, 1, 'put')
    expect(['isolate 2', 'drop next put'].map((text) => historyOf(event, hit(event, text), root).faults)).toEqual([0, 1])
  })
})

/** The marbles of a failure. */
import { describe, expect, it } from 'vitest'
import type { TraceEvent } from '../../../../src/node/recording/trace-event.ts'
import type { Violation } from '../../../../src/testing/simulation/world.ts'
import type { Incarnation } from '../../../../src/common/model/envelope.ts'
import { renderFailure } from '../../../../src/testing/explore/report/render-failure.ts'

describe('a drawing', () => {
  it('shows headers and error replies', () => {
    const ID = '00000000000000ab' as Incarnation
    const headers = { trace: '1' }
    const stamp = { atMs: 1, type: 'sent', pid: 1, to: 2, msgId: 7 } as const
    const error = { code: 'FULL', message: '' }
    const events: readonly TraceEvent[] = [
      { ...stamp, headers, msg: 'hi' },
      { ...stamp, msg: 'hi' },
      { ...stamp, re: 5, error, msg: undefined },
      { atMs: 2, type: 'received', pid: 2, from: 1, incarnation: ID, msgId: 7, headers, msg: 'hi' },
    ]
    const plan = { seed: 1, peers: 2, untilMs: 9, faults: [], commands: [] }
    const history = { events, faults: 0, sends: 0, timers: 0, calls: 0 }
    const lines = renderFailure(plan, { check: 'c', detail: 'd', atMs: 3 }, history).split('\n')
    expect(lines.filter((line) => / = |node 2/.test(line))).toEqual([
      'node 2  --    a-',
      'a = 1 to 2: "hi" with {"trace":"1"}',
      'b = 1 to 2: "hi" (does not arrive at 2)',
      'c = 1 to 2: error {"code":"FULL","message":""} (does not arrive at 2)',
      '# = d',
    ])
  })

  const at = (atMs: number) => ({ atMs })
  const sent = (atMs: number, pid: number, to: number, msgId: number, msg: unknown): TraceEvent =>
    ({ ...at(atMs), type: 'sent', pid, to, msgId, msg }) as TraceEvent
  const received = (atMs: number, from: number, pid: number, msgId: number, msg: unknown) =>
    ({ ...at(atMs), type: 'received', from, pid, incarnation: 'i', msgId, msg }) as TraceEvent
  const violation: Violation = { check: 'quiet', detail: 'too loud', atMs: 405.5 }
  const generated = (events: readonly TraceEvent[], peers = 3): readonly string[] => {
    const plan = { seed: 1, peers, untilMs: 406, faults: [], commands: [] }
    return renderFailure(plan, violation, { events, faults: 0, sends: 0, timers: 0, calls: 0 }).split('\n')
  }

  it('has a letter for each message, where it is sent and where it is received', () => {
    const events = [
      { ...at(2.5), type: 'timer', pid: 1 } as const,
      sent(2.5, 1, 2, 7, 'hello'),
      sent(2.5, 1, 3, 7, 'hello'),
      received(3.5, 1, 2, 7, 'hello'),
      { ...at(3.5), type: 'output', pid: 2, value: { got: 1n } } as const,
      sent(3.5, 2, 1, 8, 'lost'),
      { ...at(4), type: 'fault', fault: 'partition 1,2|3' } as const,
      { ...at(5), type: 'fault', fault: 'crash 2' } as const,
      { ...at(405), type: 'failed', pid: 3, error: 'no\nmore' } as const,
    ]
    expect(generated(events)).toEqual([
      'network ---   -    de 399ms -#',
      'node 1  --(*a)-    -- 399ms --',
      'node 2  ---   (abc)-e 399ms --',
      'node 3  ---   -    -- 399ms f-',
      'a = 1 to 2, 3: "hello" (does not arrive at 3)',
      'b = output {"got":{"$bigint":"1"}}',
      'c = 2 to 1: "lost" (does not arrive at 1)',
      'd = partition 1,2|3',
      'e = crash 2',
      'f = fails: no more',
      '* = a timer fires',
      '# = too loud',
    ])
  })

  it('shows the end of a long failure, and the beginning of a long message', () => {
    const events = Array.from({ length: 200 }, (_, count) => [
      sent(2 * count, 1, 2, count, 'x'.repeat(500)),
      sent(2 * count, 1, 3, 1_000 + count, `${count}`),
      received(2 * count + 1, 1, 2, count, 'x'.repeat(500)),
    ]).flat()
    const lines = generated(events)
    expect(lines).toContain('… 2 moments from 0 to 1 ms are not drawn')
    expect(Math.max(...lines.map(({ length }) => length))).toBeLessThanOrEqual(100)
    expect(lines).toContainEqual(expect.stringMatching(/^\[199\] = 1 to 2: "x+…" \(500 characters\)$/))
    expect(lines.at(-1)).toBe('# = too loud')
  })

  it('distinguishes equal msgIds of two incarnations', () => {
    const one = sent(1, 1, 2, 1, 'first')
    const other = sent(30, 1, 2, 1, 'second')
    const delivered = [received(2, 1, 2, 1, 'first'), received(31, 1, 2, 1, 'second')]
    expect(
      generated([one, delivered[0] ?? one, other, delivered[1] ?? other], 2).slice(1, 5),
    ).toEqual([
      'node 1  -a- 27ms b- 373ms -',
      'node 2  --a 27ms -b 373ms -',
      'a = 1 to 2: "first"',
      'b = 1 to 2: "second"',
    ])
  })
})

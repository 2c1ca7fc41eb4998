/** The steps of a failure, and the legend that its marbles give them. */
import { describe, expect, it } from 'vitest'
import type { TraceEvent } from '../../../../src/node/recording/trace-event.ts'
import { renderFailure } from '../../../../src/testing/explore/report/render-failure.ts'
import { shortened } from '../../../../src/testing/explore/report/shorten.ts'
import { oneLine, storyOf } from '../../../../src/testing/explore/report/story.ts'
import { call, crashed, delivered, fault, hit, output, planOf, rounds, sent, started, timer } from '../events.ts'

const stepsOf = (events: readonly TraceEvent[], parts = '') => storyOf(planOf(parts), events, events).steps
/** Returns the lines below the lanes, without their letters. */
function legendOf(events: readonly TraceEvent[], parts = '', { check = 'c', atMs = 999, calls = 0 } = {}): readonly string[] {
  const history = { events, faults: 0, sends: 0, timers: 0, calls }
  const lines = renderFailure(planOf(parts), { check, detail: 'd', atMs }, history).split('\n')
  return lines.filter((line) => /^([^#] =|…) /.test(line)).map((line) => line.replace(/^. = /, ''))
}

describe('the steps', () => {
  it('have a command after the faults of its moment, and before all else', () => {
    const events = [timer(4, 1), fault(5, 'crash 2'), crashed(5, 2), fault(5, 'restart 2'), started(5, 2), output(5, 1, 0), fault(7, 'heal')]
    const steps = stepsOf(events, '8 command 1 c; 5 command 1 a; 6 command 1 b')
    expect(steps.map(({ atMs, kind }) => `${atMs} ${kind}`)).toEqual(['4 timer', '5 fault', '5 fault', '5 command', '5 output', '6 command', '7 fault', '8 command'])
  })

  it('put a fault in the lanes of its nodes', () => {
    const events = ['isolate 1,3', 'crash 2; pause 1', 'cut 1>2', 'drop next put'].map((text) => fault(1, text))
    expect(stepsOf(events).map(({ pids }) => pids)).toEqual([[1, 3], [2, 1], [], []])
  })

  it('have one send for a content, a sender and a millisecond, but not for one receiver twice', () => {
    const events = [sent(1, 1, 2, 'a'), sent(1.9, 1, 3, 'a'), sent(1.9, 2, 1, 'a'), sent(1.9, 1, 1, 'b'), sent(1.9, 1, 3, 'a'), sent(2, 1, 1, 'a')]
    expect(stepsOf(events).map((step) => 'message' in step && step.message.envelopes.map((one) => one.sent.to))).toEqual([[2, 3], [1], [1], [3], [1]])
  })

  it('count the repeats of a send to several nodes once', () => {
    const events = rounds(6, (atMs) => [...(atMs < 50 ? delivered(atMs, 1, 2, 'a') : []), ...delivered(atMs, 1, 3, 'a')])
    expect(stepsOf(events)[0]?.repeats).toBe(4)
  })
})

describe('the legend', () => {
  it('writes calls, their results and errors, and callbacks', () => {
    const events = [
      call(1, 1, 'db.put', { args: ['k', 1] }),
      call(2, 1, 'db.get', { args: ['k'], result: 0 }),
      call(3, 1, 'db.get', { error: 'no\nway' }),
      call(4, 1, 'db.on', { type: 'callback', args: [1, 2] }),
    ]
    expect(legendOf(events)).toEqual(['db.put("k", 1)', 'db.get("k") returns 0', 'db.get() throws no way', 'db.on calls back with (1, 2)'])
    expect(stepsOf(events).map((step) => 'json' in step && step.json)).toStrictEqual([{ args: ['k', 1] }, { args: ['k'], result: 0 }, { args: [], error: 'no\nway' }, { args: [1, 2] }])
  })

  it('writes commands with their arguments, before an event of their moment', () => {
    expect(legendOf([output(1, 1, 0)], '1 command 1 put {"id":1}; 1 command 1 go')).toEqual(['command put {"id":1}', 'command go', 'output 0'])
    expect(stepsOf([output(1, 1, 0)], '1 command 1 go').map(({ kind }) => kind)).toEqual(['command', 'output'])
  })

  it('writes channels, and values that are no JSON', () => {
    const circular: Record<string, unknown> = {}
    circular['self'] = circular
    expect(legendOf([sent(1, 1, 2, 'a', { channel: 'jobs', headers: {} }), output(2, 1, circular)])).toEqual(['1 to 2: "a" on jobs (does not arrive at 2)', 'output {"self":{"$circular":1}}'])
  })

  it('says what became of a message, and for whom', () => {
    const sends = [3, 2, 1].map((to) => sent(1, 1, to, 'a'))
    const other = sent(5, 2, 1, 'b')
    const hits = sends.map((event) => hit(event, event.to === 1 ? 'delay next a 5ms' : 'drop next a'))
    expect(legendOf([...sends, ...hits, other, hit(other, 'isolate 2')])).toEqual(['1 to 1, 2, 3: "a" (dropped for 2, 3; delayed for 1)', '2 to 1: "b" (lost)'])
  })

  it('has one line for the same answer of several nodes, if the plan has faults on envelopes', () => {
    const struck = sent(5, 2, 1, 'ok')
    const events = [sent(1, 3, 1, 'ok'), sent(2, 2, 1, 'ok'), sent(3, 2, 3, 'ok'), sent(4, 1, 1, 'ok'), sent(4, 1, 2, 'ok'), struck, hit(struck, 'drop next ok')]
    const others = ['2 to 3: "ok" (does not arrive at 3)', '1 to 1, 2: "ok" (does not arrive at 1, 2)', '2 to 1: "ok" (dropped)']
    expect(legendOf(events, '0 drop next ok')).toEqual(['2, 3 to 1: "ok" (does not arrive at 1)', ...others])
    expect(legendOf(events)).toEqual(['3 to 1: "ok" (does not arrive at 1)', '2 to 1: "ok" (does not arrive at 1)', ...others])
  })

  it('numbers steps that differ only in what is cut off', () => {
    const failed = ['a', 'b', 'a', 'c'].map((end, atMs) => ({ atMs, type: 'failed', pid: 1, error: 'x'.repeat(200) + end }) as const)
    const text = `fails: ${'x'.repeat(159)}…`
    expect(legendOf(failed)).toEqual([text, `${text} (variant 2)`, `${text} (variant 3)`])
    expect(oneLine('a \n\tb\u202e')).toBe(String.raw`a b\u202e`)
  })

  it('explains what it folds, and only then', () => {
    expect(legendOf(rounds(6, (atMs) => output(atMs, 1, 0)))).toEqual(['output 0 (×4 more)', '… (×3 more) means that 3 idle repeats are not drawn'])
    expect(legendOf(rounds(3, (atMs) => call(atMs, 1, 'db.ping')))).toEqual(['db.ping()', '… calls that only repeat are not all drawn'])
  })

  it.each([
    [{ check: 'assertion' }, 2_010],
    [{ calls: 1, atMs: 3_000 }, 2_010],
    [{ calls: 1, atMs: 2_999 }, 10],
    [{ atMs: 3_000 }, 10],
  ])('of a long failure with %j leaves out the moment at %i ms', (options, atMs) => {
    const events = rounds(201, (ms, index) => output(ms, 1, index % 2))
    expect(legendOf(events, 'until 3000', options).at(-1)).toBe(`… the moment at ${atMs} ms is not drawn`)
  })
})

it.each([
  ['drop next a', [31, 40, 50, 60, 90, 100], '5 moments from 10 to 80 ms are not drawn'],
  ['isolate 2', [90, 100], '9 moments from 10 to 80 ms are not drawn'],
])('a long failure keeps three moments after "%s" only if that is a new fault', (text, times, omitted) => {
  const event = sent(30, 1, 2, 'a')
  const events = rounds(10, (atMs) => (atMs === 30 ? [event, hit(event, text)] : output(atMs, 1, atMs)))
  const short = shortened(stepsOf(events), 2, false)
  expect(short.steps.map(({ atMs }) => atMs)).toEqual(times)
  expect(short.omitted).toBe(omitted)
})

it('a long failure keeps its faults and commands', () => {
  const steps = stepsOf([fault(1, 'heal'), ...rounds(10, (atMs) => output(atMs, 1, atMs))], '55 command 1 go')
  expect(shortened(steps, 1, false).steps.map(({ atMs }) => atMs)).toEqual([1, 10, 20, 30, 55, 60, 70, 80, 100])
})

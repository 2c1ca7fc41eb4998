/** How a failure shows the envelopes that do not arrive, and changes of peers. */
import { filter, map, merge, timer } from 'rxjs'
import { expect, it } from 'vitest'
import { sendTo, toPeer } from '../../../../src/index.ts'
import { type Scenario, replay } from '../../../../src/testing.ts'
import type { SentEvent, TraceEvent } from '../../../../src/node/recording/trace-event.ts'
import { renderFailure } from '../../../../src/testing/explore/report/render-failure.ts'
import { annotate } from '../../../../src/testing/explore/run/causal-history.ts'
import { lossesIn } from '../../../../src/testing/explore/report/losses.ts'
import { rowsOf } from '../../../../src/testing/explore/report/page-rows.ts'
import { storyOf } from '../../../../src/testing/explore/report/story.ts'
import { arrival, fault, hit, planOf, sent } from '../events.ts'

const violation = { check: 'c', detail: 'd', atMs: 100 }
const legendOf = (trace: TraceEvent[], events = trace) =>
  renderFailure(
    planOf(),
    violation,
    { events, faults: 0, sends: 0, timers: 0, calls: 0 },
    trace,
  ).match(/(?<=^\w = ).*/gm)
const expiry = ({ pid, to, msgId }: SentEvent): TraceEvent => ({
  type: 'dead',
  atMs: 50,
  pid,
  to,
  msgId,
  reason: 'expired',
  outcome: 'unknown',
})
const [own, second, third] = [sent(1, 1, 1, 'a'), sent(1, 1, 2, 'a'), sent(1, 1, 3, 'a')]

it('each lost copy has its note and its arrow, also if the history lacks it', () => {
  const history = [own, arrival(own)]
  const trace = [own, second, third, history[1]!, expiry(third)]
  const note = '(does not arrive at 2; does not arrive at 3: expired)'
  expect(legendOf(trace, history)).toEqual([`1 to 1, 2, 3: "a" ${note}`])
  const [send, ...rows] = rowsOf(storyOf(planOf(), history, trace, 100).steps, [], violation)
  expect(send!.label).toEqual(['a', `${note} `])
  expect(rows.slice(0, 2)).toMatchObject([
    { kind: 'hit', source: send, pids: [2], title: 'a from 1 does not arrive at 2' },
    { kind: 'hit', source: send, pids: [3], title: 'a from 1 does not arrive at 3: expired' },
  ])
})

it('an envelope that arrives is not lost, although it is a dead letter or its arrival is not drawn', () => {
  expect(legendOf([second, expiry(second), arrival(second, 60)], [second])).toEqual(['1 to 2: "a"'])
})

it('an arrival on another channel, or after the violation, does not count', () => {
  const other = { ...second, channel: 'jobs' }
  const trace: TraceEvent[] = [
    second,
    other,
    arrival(other),
    { type: 'violated', ...violation },
    arrival(second, 101),
  ]
  expect(legendOf(trace, [second])).toEqual(['1 to 2: "a" (does not arrive at 2)'])
})

it('retries with one msgId each have their own fate', () => {
  const retry = { ...second, atMs: 10 }
  expect(legendOf([second, retry, arrival(second, 20), arrival(retry, 20)])).toEqual([
    '1 to 2: "a"',
  ])
  expect(legendOf([second, hit(second, 'drop next a'), retry, arrival(retry)])).toEqual([
    '1 to 2: "a" (dropped)',
    '1 to 2: "a"',
  ])
})

it('a dead letter does not look at all sends with its msgId', () => {
  let looks = 0
  const sends = Array.from({ length: 500 }, () => ({
    ...second,
    get channel() {
      looks++
      return 'jobs'
    },
  }))
  const run = annotate([...sends, ...sends.map((one) => ({ ...expiry(one), channel: 'jobs' }))])
  const reasons = [...lossesIn(run, 100, undefined).values()].map(({ reason }) => reason)
  expect(reasons).toEqual(sends.map(() => 'expired'))
  expect(looks).toBeLessThan(5 * sends.length)
})

it('a last send is in flight, unless a fault follows it', () => {
  const last = sent(99.5, 1, 2, 'a')
  expect(legendOf([last])).toEqual(['1 to 2: "a"'])
  expect(legendOf([last, fault(99.6, 'crash 1 losing 2')])).toContain(
    '1 to 2: "a" (does not arrive at 2)',
  )
})

it.each([
  ['', false],
  ['; 502 skew 2 x1.1 +5ms', false],
  ['; 502 crash 3', false],
  ['; 502 crash 2', true],
  ['; 400 crash 2', true],
])('a send 5 ms before the end, on a path of 20 ms%s, is marked: %s', (faults, isMarked) => {
  const scenario: Scenario = {
    peers: 3,
    untilMs: 1_000,
    conditions: { delay: { kind: 'fixed', ms: 20 } },
    protocol: ({ pid, inbox, outbox }) =>
      pid === 1 ? merge(timer(500).pipe(toPeer(2), sendTo(outbox)), timer(505)) : inbox,
    checks: (world) =>
      world.check('silence', (trace) =>
        trace.pipe(
          filter(({ type }) => type === 'output'),
          map(() => 'an output'),
        ),
      ),
  }
  const line = `1 to 2: 0${isMarked ? ' (does not arrive at 2)' : ''}\n`
  expect(() => replay(`seed 1; peers 3; until 1000${faults}`, scenario)).toThrow(
    expect.objectContaining({ marbles: expect.stringContaining(line) }),
  )
})

it('many changes of peers do not displace an earlier message', () => {
  const changes = Array.from({ length: 300 }, (_, at): TraceEvent => ({
    type: 'peers',
    atMs: 10 + at,
    pid: 3,
    peers: [],
  }))
  expect(legendOf([second, arrival(second), ...changes])).toContain('1 to 2: "a"')
})

it('a trip that a fault has prolonged hides no later loss', () => {
  expect(legendOf([second, fault(80, 'heal'), arrival(second, 81), sent(90, 1, 3, 'b')])).toContain(
    '1 to 3: "b" (does not arrive at 3)',
  )
})

it("a change of peers is a step in its node's lane", () => {
  const change: TraceEvent = {
    type: 'peers',
    atMs: 5,
    pid: 3,
    peers: [{ pid: 2, endpoint: 'inproc://2' }],
  }
  expect(legendOf([change], [])).toEqual(['peers are now [2]'])
  expect(storyOf(planOf(), [], [change]).steps).toMatchObject([{ kind: 'peers', pids: [3] }])
})

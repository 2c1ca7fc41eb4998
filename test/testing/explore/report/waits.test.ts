/** The picture of a check that has waited in vain shows the cause, and little of the wait. */
import * as rx from 'rxjs'
import { describe, expect, it } from 'vitest'
import { broadcast, sendTo } from '../../../../src/index.ts'
import type { TraceEvent } from '../../../../src/node/recording/trace-event.ts'
import { type Scenario, answersEveryCall, explore, replay } from '../../../../src/testing.ts'
import { rowsOf } from '../../../../src/testing/explore/report/page-rows.ts'
import { shortened } from '../../../../src/testing/explore/report/shorten.ts'
import { storyOf } from '../../../../src/testing/explore/report/story.ts'
import { fault, output, planOf, rounds, sent } from '../events.ts'

/** Returns a word that no other round has, so that no round is folded as idle. */
const wordOf = (round: number) => `${round}`.replaceAll(/\d/g, (digit) => 'abcdefghij'[+digit]!)

/** Shortens 2 s of gossip with further events. Returns the spans of time that are drawn whole. */
function shorten(fromMs: number | undefined, ...others: TraceEvent[]) {
  const gossip = rounds(200, (atMs) => sent(atMs, 1, 2, { type: 'gossip', word: wordOf(atMs) }))
  const events = [...gossip, ...others].sort((a, b) => a.atMs - b.atMs)
  const all = storyOf(planOf(), events, events).steps
  const waiting = fromMs === undefined ? undefined : { fromMs, toMs: 2_010 }
  const { steps, omitted } = shortened(all, 16, false, waiting)
  const marks = all.map((step) => (steps.includes(step) ? step.atMs : '|'))
  const spans = marks.join(' ').match(/\d[^|]*\d/g) ?? []
  return { spans: spans.map((span) => span.replace(/ (.* )?/, '-')), omitted }
}

describe('the moments', () => {
  it('end soon after the last output, even if the check begins later', () => {
    expect(shorten(500, output(25, 1, 'a'))).toEqual({
      spans: ['10-270'],
      omitted: '173 moments of the wait from 280 to 2000 ms are not drawn',
    })
  })

  it('include the first message of each name', () => {
    expect(shorten(0, sent(1_005, 2, 1, 'refusal')).spans).toEqual(['10-250', '770-1250'])
  })

  it('include the last message of a name that falls silent', () => {
    const tokens = rounds(90, (atMs) => sent(atMs, 2, 1, { type: 'token', word: wordOf(atMs) }))
    expect(shorten(0, ...tokens).spans).toEqual(['10-250', '660-1150'])
  })

  it('include all of a short wait', () => {
    const { spans } = shorten(1_500, output(1_505, 1, 'a'))
    expect(spans).toEqual(['1350-2000'])
  })

  it("include the last fault and each node's last output, while outputs go on", () => {
    const outputs = rounds(20, (_, index) => output(105 + 100 * index, 1, wordOf(index)))
    const { spans } = shorten(0, fault(15, 'crash 3'), output(955, 2, 'last'), ...outputs)
    expect(spans).toEqual(['10-240', '955', '1790-2005'])
  })

  it('are counted apart before the wait and in it', () => {
    expect(shorten(500, output(205, 1, 'a')).omitted).toBe(
      '5 moments from 10 to 50 ms are not drawn; ' +
        '155 moments of the wait from 460 to 2000 ms are not drawn',
    )
  })

  it('are the last ones for any other check', () => {
    expect(shorten(undefined, output(25, 1, 'a')).spans).toEqual(['1850-2000'])
  })
})

it('the page has no row for a save of an omitted moment, but counts it for the states', () => {
  const events = rounds(3, (atMs) => output(atMs, 1, wordOf(atMs)))
  const all = storyOf(planOf(), events, events).steps
  const saves = all.map(({ atMs, position }) => ({
    atMs: atMs + 1,
    position: position + 1,
    pid: 1,
    part: 'state',
    value: atMs,
  }))
  const rows = rowsOf(all.toSpliced(1, 1), saves, { atMs: 40, check: 'c', detail: 'd' }, all)
  expect(rows.map(({ kind, atMs, changes }) => `${kind} ${atMs} ${changes}`)).toEqual([
    'output 10 0',
    'save 11 1',
    'output 30 2',
    'save 31 3',
    'violation 40 3',
  ])
})

describe.each<[string, Scenario['checks']]>([
  [
    'eventually',
    (world, { untilMs }) => world.at(untilMs, () => world.eventually('never', 3_000, () => false)),
  ],
  ['answersEveryCall', (world, plan) => answersEveryCall(world, plan, { withinMs: 3_000 })],
])('a failure of %s', (_, checks) => {
  const scenario: Scenario = {
    peers: 2,
    untilMs: 900,
    faults: false,
    checks,
    protocol: ({ inbox, outbox }) =>
      rx.merge(
        inbox.pipe(rx.ignoreElements()),
        rx.timer(55).pipe(rx.map(() => ({ call: 1, input: 'the cause' }))),
        rx.interval(10).pipe(
          rx.map((round) => ({ type: 'gossip', word: wordOf(round) })),
          broadcast(),
          sendTo(outbox),
        ),
      ),
  }

  it('has its cause in the text, on the page and in a replay', { tags: 'slow' }, async () => {
    const { failure } = await explore({ scenario, shrink: { runs: 5 }, progress: false, throwOnFailure: false })
    const omitted = /\d+ moments of the wait from \d+ to \d+ ms are not drawn/
    expect(failure?.marbles).toContain('the cause')
    expect(failure?.marbles).toMatch(omitted)
    expect(failure?.marbles.split('\n').length).toBeLessThan(80)
    expect(failure?.toHtml()).toMatch(omitted)
    expect(() => replay('seed 1; peers 2; until 900; healed 600', scenario)).toThrow(
      expect.objectContaining({ marbles: expect.stringMatching(omitted) }),
    )
  })
})

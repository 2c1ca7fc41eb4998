/** What the calls of a service show of overload, and of the reputations of its providers. */
import { describe, expect, it } from 'vitest'
import { CallResults, type Outcome } from '../../../../../src/services/flow/streams/calling/call-results.ts'
import { Offer } from '../../../../../src/services/flow/streams/calling/offer.ts'
import type { Outliers } from '../../../../../src/services/flow/streams/calling/outliers.ts'
import { isStale } from '../../../../../src/services/flow/streams/shedding/shedding.ts'
import { recordOf, setupOf } from './offers.ts'

const START_MS = 1_000

/** Calls begin at `START_MS`. */
function setUp({ pids = [2, 3], silentMs = Infinity } = {}) {
  const offers = new Map(pids.map((pid) => [pid, new Offer(recordOf(pid), 0)]))
  const offer = offers.get(2)!
  const noted: string[] = []
  const note: Outliers['timed'] = (one, { startMs, durationMs }, what, providers) => {
    expect([one === offer.reputation, startMs, providers]).toEqual([true, START_MS, pids.length])
    noted.push(`${what} ${durationMs}`)
  }
  const outliers: Partial<Outliers> = {
    silentMs,
    counted: (one, result, hasFailed, count) =>
      note(one, result, (hasFailed ? 'failure' : 'success') as never, count),
    timed: note,
    answeredLate: (ms) => void noted.push(`late ${ms}`),
    restore: () => void noted.push('restored'),
  }
  const results = new CallResults(offers, outliers as Outliers, { monotonicMs: () => 0 })
  const place = (kind: 'stream' | 'request', { key, ...call }: Record<string, unknown> = {}) => {
    const setup = setupOf(kind, { target: { key } })
    return results.place(
      { setup, isSheddable: false, waitedMs: 0, priorMs: 0, ...call },
      offer,
      START_MS,
    )
  }
  const accepted = (call?: Record<string, unknown>) => {
    const placement = place('stream', call)
    results.progressed(placement, false, START_MS + 1)
    return placement
  }
  const failAfter = (ms: number, call?: Record<string, unknown>) => {
    results.ended(place('request', call), 'failed', START_MS + ms)
    noted.length = 0
  }
  /** Returns what is noted at each of these ages. */
  const judge = (...agesMs: number[]) =>
    agesMs.map((ms) => (results.judgeOpenStreams(START_MS + ms), noted.splice(0).join()))
  return { results, offers, offer, noted, place, accepted, failAfter, judge }
}

describe('a request', () => {
  it.each<[Outcome, string[], number]>([
    ['done', ['success 40', 'answered 40'], 0],
    ['failed', ['failure 40'], 1],
    ['timed-out', ['failure 40'], 1],
    ['cancelled', ['cancelled 40'], 0],
    ['refused', [], 0],
    ['full', [], 0],
  ])('that is %s is noted as %j, unless it has a key', (outcome, notes, load) => {
    for (const key of [undefined, 'a']) {
      const { results, offer, noted, place } = setUp()
      results.ended(place('request', { key }), outcome, 1_040)
      expect([noted, offer.load(1_139)]).toEqual([key ? [] : notes, load])
      expect(offer.load(1_140)).toBe(0)
    }
  })

  it.each<[Record<string, unknown>, Outcome, boolean]>([
    [{ waitedMs: 900 }, 'timed-out', true],
    [{ waitedMs: 899 }, 'failed', true],
    [{ waitedMs: 800 }, 'failed', false],
    [{ waitedMs: 899 }, 'done', false],
    [{ waitedMs: 900 }, 'full', false],
    [{ waitedMs: 1 }, 'timed-out', false],
    [{ waitedMs: 900, isSheddable: false }, 'timed-out', false],
  ])('with %j that is %s after 100 ms is a miss: %s', (call, outcome, isMiss) => {
    const { results, place } = setUp()
    results.ended(place('request', { isSheddable: true, ...call }), outcome, 1_100)
    expect(results.shedding.waste > 0).toBe(isMiss)
  })

  it('says nothing about an offer that was replaced meanwhile', () => {
    const { results, offers, noted, place } = setUp()
    const placement = place('request')
    offers.set(2, new Offer(recordOf(2), 0))
    results.ended(placement, 'done', 1_040)
    expect(noted).toEqual([])
  })

  it('restores the only provider, instead of comparing it', () => {
    const { results, noted, place } = setUp({ pids: [2] })
    results.ended(place('request'), 'failed', 1_040)
    expect(noted).toEqual(['restored'])
  })
})

describe('a stream', () => {
  it('takes until it is accepted for shedding, and until its first value for its provider', () => {
    const { results, noted, accepted } = setUp()
    const placement = accepted({ isSheddable: true, waitedMs: 500 })
    results.progressed(placement, true, 1_030)
    results.ended(placement, 'done', 1_090)
    expect([results.shedding.inferredTimeoutMs, noted]).toEqual([501, ['answered 30', 'success 90']])
  })

  it.each([
    [[100], undefined, 100],
    [[100], 'failing', 200],
    [[100, 0], undefined, 50],
    [[100, 70], undefined, 70],
    [[60_000], undefined, 15_000],
  ] as const)(
    'left after failures of %j ms at a provider ejected as %s succeeds from %i ms on',
    (ages, ejectedAs, ms) => {
      const { results, offer, noted, accepted, failAfter } = setUp()
      for (const ageMs of ages) failAfter(ageMs)
      failAfter(5_000, { key: 'a' })
      offer.reputation.ejectedAs = ejectedAs
      for (const ageMs of [ms - 1, ms]) results.ended(accepted(), 'cancelled', START_MS + ageMs)
      expect(noted).toEqual([`cancelled ${ms - 1}`, `success ${ms}`, `cancelled ${ms}`])
    },
  )

  it('that stays open succeeds once, after 250 ms', () => {
    const { results, noted, accepted, judge } = setUp()
    const placement = accepted()
    expect(judge(200, 250, 300)).toEqual(['', 'success 250', ''])
    results.ended(placement, 'done', 1_400)
    expect(noted).toEqual(['answered 400'])
  })

  it('that has succeeded can still fail', () => {
    const { results, noted, accepted, judge } = setUp()
    const placement = accepted()
    judge(250)
    results.ended(placement, 'failed', 1_400)
    expect(noted).toEqual(['failure 400'])
  })

  it('must outlive the recent failures twice, and is judged every 50 ms', () => {
    const { accepted, failAfter, judge } = setUp()
    failAfter(300)
    accepted()
    expect(judge(599, 648, 649)).toEqual(['', '', 'success 600'])
  })

  it.each([
    [10, ['', 'success 250,silent 250', '', '']],
    [400, ['', 'success 250', '', 'silent 400']],
  ])('is silent after %i ms, or 250 ms at least, and may answer later', (silentMs, expected) => {
    const { results, noted, accepted, judge } = setUp({ silentMs })
    const placement = accepted()
    expect(judge(200, 250, 350, 400)).toEqual(expected)
    results.progressed(placement, true, 1_700)
    expect(noted).toEqual(['late 700'])
  })

  it('that has answered is never silent, and still succeeds later', () => {
    const { results, accepted, failAfter, judge } = setUp({ silentMs: 10 })
    failAfter(300)
    results.progressed(accepted(), true, 1_005)
    expect(judge(300, 600)).toEqual(['answered 5', 'success 600'])
  })

  it.each([
    [30_000, 'silent 40000'],
    [30_001, ''],
  ])('is watched for 30 s: after a look at %i ms, it is noted as "%s"', (ageMs, expected) => {
    const { accepted, judge } = setUp({ silentMs: 40_000 })
    accepted()
    expect(judge(ageMs, 40_000)).toEqual(['success 250', expected])
  })

  it('is not judged before it is accepted, after its end, with a key, or at the only provider', () => {
    const { results, place, accepted, judge } = setUp()
    place('stream')
    results.ended(accepted(), 'refused', 1_010)
    results.progressed(accepted({ key: 'a' }), true, 1_010)
    results.progressed(place('request'), false, 1_010)
    accepted()
    const alone = setUp({ pids: [2] })
    alone.accepted()
    expect([judge(300), alone.judge(300)]).toEqual([['success 250'], ['']])
  })
})

it('a call that is sent long after its timeout, as after a stall, does not turn shedding off', () => {
  const { results, place } = setUp()
  const { timeoutMs } = place('request')
  for (const share of [0.9, 0.9, 0.9, 0.9, 2, 0.9, 0.9]) {
    const placement = place('request', { isSheddable: true, waitedMs: share * timeoutMs })
    results.ended(placement, 'timed-out', START_MS + 0.1 * timeoutMs)
  }
  expect(isStale(results.shedding, 0.9 * timeoutMs, timeoutMs, START_MS + 0.1 * timeoutMs)).toBe(true)
})

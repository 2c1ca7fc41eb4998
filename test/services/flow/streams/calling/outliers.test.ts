/** When a provider is ejected, probed and restored. */
import { describe, expect, it } from 'vitest'
import {
  Outliers,
  Reputation,
  type Timing,
} from '../../../../../src/services/flow/streams/calling/outliers.ts'
import { upTo } from '../../manual-time.ts'

/** Each call begins when the former has ended, unless it has a `startMs`. */
function setUp(providers = 3) {
  const outliers = new Outliers()
  const [bad, good, third] = [new Reputation(), new Reputation(), new Reputation()]
  const clock = { nowMs: 0 }
  const result = (durationMs: number, startMs = clock.nowMs) => {
    clock.nowMs = Math.max(clock.nowMs, startMs + durationMs)
    return { startMs, durationMs }
  }
  const fail = (one: Reputation, startMs?: number) =>
    outliers.counted(one, result(10, startMs), true, providers)
  const succeed = (one: Reputation, times = 1, startMs?: number) =>
    upTo(times).forEach(() => outliers.counted(one, result(10, startMs), false, providers))
  const time = (one: Reputation, ms: number, timing: Timing = 'answered', startMs?: number) =>
    outliers.timed(one, result(ms, startMs), timing, providers)
  const answer = (times: number) => upTo(times).forEach(() => time(good, 9.5))
  /** Returns in which step a provider is ejected; undefined if in none of 200. */
  const stepsUntilEjected = (step: (index: number) => void, one = bad) => {
    const index = upTo(200).find((at) => (step(at), one.ejectedAs !== undefined))
    return index === undefined ? undefined : index + 1
  }
  const ejectFailing = (one = bad) => stepsUntilEjected(() => (succeed(good, 10), fail(one)), one)
  const ejectSlow = (one = bad) => stepsUntilEjected(() => (answer(20), time(one, 200)), one)
  return {
    ...{ outliers, bad, good, third, clock, fail, succeed, time, answer },
    ...{ stepsUntilEjected, ejectFailing, ejectSlow },
  }
}

describe('a provider that fails', () => {
  // A difference of 1 is 3.7 standard errors from the 15th call on.
  it.each([
    [1, 8],
    [2, 6],
    [3, 5],
    [30, 5],
  ])('beside %i successes of others per failure is ejected at failure %i', (others, failures) => {
    const { outliers, bad, good, fail, succeed, stepsUntilEjected, clock } = setUp()
    expect(stepsUntilEjected(() => (succeed(good, others), fail(bad)))).toBe(failures)
    expect([...outliers.ejected]).toEqual([bad])
    expect(bad).toMatchObject({ ejectedAs: 'failing', ejectedMs: clock.nowMs })
  })

  it('needs clearer evidence if another has failed too', () => {
    const { bad, good, third, fail, succeed, stepsUntilEjected } = setUp()
    const step = (index: number) => (index === 1 && fail(third), succeed(good, 2), fail(bad))
    expect(stepsUntilEjected(step)).toBe(8)
  })

  it('is compared only with what has happened since its first failure', () => {
    const { bad, good, third, fail, succeed, stepsUntilEjected } = setUp()
    for (const _ of upTo(20)) [good, third].forEach((one) => (fail(one), succeed(one)))
    expect(stepsUntilEjected(() => (succeed(good, 2), fail(bad)))).toBe(6)
  })

  it('is not ejected for calls that were open together, until a later one fails', () => {
    const { bad, good, fail, succeed, stepsUntilEjected } = setUp()
    expect(stepsUntilEjected(() => (succeed(good, 10), fail(bad, 100)))).toBeUndefined()
    fail(bad, 109)
    expect(bad.ejectedAs).toBeUndefined()
    fail(bad, 110)
    expect(bad.ejectedAs).toBe('failing')
  })

  it.each([
    [3, 'failing'],
    [4, undefined],
  ])('one call of %i is ejected as %s', (period, ejectedAs) => {
    const { bad, good, fail, succeed, stepsUntilEjected } = setUp()
    const step = (index: number) => (succeed(good), index % period === 0 ? fail(bad) : succeed(bad))
    stepsUntilEjected(step)
    expect(bad.ejectedAs).toBe(ejectedAs)
  })

  it('once is no longer compared after six successes', () => {
    const { bad, good, fail, succeed } = setUp()
    fail(bad)
    succeed(good)
    succeed(bad, 5)
    expect(bad.failing).toBeDefined()
    succeed(bad)
    expect(bad.failing).toBeUndefined()
  })

  it('every fourth call is compared anew after 64 undecided calls on both sides', () => {
    const { bad, good, fail, succeed } = setUp()
    const step = (index: number) => {
      succeed(good, 2)
      if (index % 4 === 0) fail(bad)
      else succeed(bad)
      return bad.failing === undefined
    }
    expect(upTo(100).findIndex(step) + 1).toBe(64)
  })

  it.each([
    [2, undefined],
    [3, 5],
  ])('is not ejected as the last of %i', (providers, steps) => {
    const { third, ejectFailing } = setUp(providers)
    expect([ejectFailing(), ejectFailing(third)]).toEqual([5, steps])
  })

  it('is restored by a success that began after its ejection, and by no quick failure', () => {
    const { outliers, bad, fail, succeed, time, ejectFailing } = setUp()
    ejectFailing()
    succeed(bad, 1, bad.ejectedMs - 1)
    upTo(3).forEach(() => (time(bad, 0), fail(bad)))
    expect(bad.ejectedAs).toBe('failing')
    succeed(bad, 1, bad.ejectedMs)
    expect([bad.ejectedAs, outliers.ejected.size]).toEqual([undefined, 0])
    expect(ejectFailing()).toBe(5)
  })
})

describe('a streak', () => {
  it('counts successes upwards and failures downwards, and those open together once', () => {
    const { bad, fail, succeed, clock } = setUp()
    const steps = [
      () => succeed(bad, 3),
      () => fail(bad),
      () => fail(bad, clock.nowMs - 1),
      () => fail(bad, bad.failedMs),
      () => succeed(bad, 1, 0),
      () => fail(bad, 0),
    ]
    expect(steps.map((step) => (step(), bad.streak))).toEqual([3, -1, -1, -2, 1, -1])
  })

  it.each([
    ['the fifth failure', 8, 5, 8],
    ['the fourth failure', 8, 4, undefined],
    ['the fifth failure', 7, 5, undefined],
  ])(
    'ejects two that fail together if another has, by %s, %i successes',
    (_, successes, at, steps) => {
      const { bad, good, third, fail, succeed, stepsUntilEjected, clock } = setUp()
      succeed(good, successes - 1)
      const step = (index: number) => (
        index + 1 === at && succeed(good, 1, clock.nowMs + 1),
        fail(third),
        fail(bad)
      )
      expect(stepsUntilEjected(step)).toBe(steps)
      expect([third.ejectedAs, bad.streak]).toEqual(steps ? ['failing', 0] : [undefined, -200])
    },
  )

  it('is not judged by a success that began before its fourth failure had ended', () => {
    const { bad, good, third, fail, succeed, clock } = setUp()
    upTo(4).forEach(() => (fail(third), fail(bad)))
    succeed(good, 8, clock.nowMs)
    succeed(good, 1, 0)
    upTo(4).forEach(() => (fail(third), fail(bad)))
    expect([third.ejectedAs, bad.ejectedAs]).toEqual(['failing', undefined])
  })

  it('never ejects the last provider', () => {
    const { bad, good, third, fail, succeed } = setUp(2)
    succeed(good, 7)
    upTo(8).forEach((index) => (index === 4 && succeed(good, 2), fail(third), fail(bad)))
    expect([third.ejectedAs, bad.ejectedAs]).toEqual(['failing', undefined])
  })
})

describe('a slow provider', () => {
  it.each([
    [30, 5],
    [29, undefined],
  ])('that takes %i ms beside 9.5 ms is ejected at call %s', (ms, calls) => {
    const { bad, time, answer, stepsUntilEjected } = setUp()
    expect(stepsUntilEjected(() => (answer(10), time(bad, ms)))).toBe(calls)
    expect(bad.ejectedAs).toBe(calls && 'slow')
  })

  it.each([
    [14.5, true],
    [13.5, false],
  ])('that takes %d ms beside 9.5 ms is compared: %s', (ms, isCompared) => {
    const { bad, time, answer } = setUp()
    answer(20)
    time(bad, ms)
    expect(bad.slow !== undefined).toBe(isCompared)
  })

  it('needs four slow calls one after another', () => {
    const { bad, time, answer, stepsUntilEjected } = setUp()
    answer(20)
    const step = (index: number) => (
      answer(10),
      time(bad, 200, 'answered', 200 * Math.floor(index / 3))
    )
    expect(stepsUntilEjected(step)).toBe(10)
  })

  it.each([
    [3, undefined],
    [4, 5],
  ])('is ejected only within half of %i providers', (providers, steps) => {
    const { third, ejectSlow } = setUp(providers)
    expect([ejectSlow(), ejectSlow(third)]).toEqual([5, steps])
  })

  it('is recognised by calls that were cancelled late, and not excused by early ones', () => {
    const { bad, time, answer, stepsUntilEjected } = setUp()
    const step = () => (answer(10), time(bad, 0, 'cancelled'), time(bad, 200, 'cancelled'))
    expect(stepsUntilEjected(step)).toBe(5)
  })

  it('is restored by three quick answers in a row', () => {
    const { outliers, bad, time, fail, succeed, answer, ejectSlow } = setUp()
    ejectSlow()
    answer(200)
    const steps = [
      () => time(bad, 10, 'answered', bad.ejectedMs - 1),
      () => time(bad, 10, 'answered', bad.ejectedMs),
      () => time(bad, 23),
      () => time(bad, 22),
      () => fail(bad),
      () => time(bad, 10),
      () => time(bad, 10, 'cancelled'),
      () => succeed(bad),
      () => time(bad, 10),
    ]
    expect(steps.map((step) => (step(), bad.quickProbes))).toEqual([0, 1, 0, 1, 0, 1, 1, 1, 2])
    expect(bad.ejectedAs).toBe('slow')
    time(bad, 10)
    expect([bad.ejectedAs, outliers.ejected.size]).toEqual([undefined, 0])
    expect([ejectSlow(), bad.quickProbes]).toEqual([5, 0])
  })

  it('starts without its former comparisons and probes when it is ejected', () => {
    const { bad, fail, ejectSlow } = setUp()
    fail(bad)
    bad.isProbing = true
    ejectSlow()
    expect(bad).toMatchObject({ failing: undefined, slow: undefined, isProbing: false })
  })
})

describe('a probe', () => {
  it.each([
    [24, 1_000, false, true],
    [24, 999, true, false],
    [23, 8_999, true, false],
    [23, 9_000, true, true],
    [23, 60_000, false, false],
  ])(
    'after %i calls and %i ms, where time suffices: %s, is due: %s',
    (calls, ms, isOften, isDue) => {
      const { outliers, bad, good, clock, ejectFailing } = setUp()
      const isDueAfter = (sinceMs: number) => {
        for (const _ of upTo(calls)) outliers.started(good, sinceMs, false)
        return outliers.isProbeDue(bad, sinceMs + ms, isOften)
      }
      expect(isDueAfter(0)).toBe(false)
      ejectFailing()
      expect(isDueAfter(clock.nowMs)).toBe(isDue)
      outliers.started(bad, 100_000, true)
      expect([isDueAfter(100_000), good.isProbing]).toEqual([isDue, false])
    },
  )

  it('follows a quick one at once, but one at a time', () => {
    const { outliers, bad, clock, time, ejectSlow } = setUp()
    ejectSlow()
    const probe = () => outliers.started(bad, clock.nowMs, true)
    const steps = [() => {}, probe, () => time(bad, 10), probe, () => time(bad, 200)]
    const due = steps.map((step) => (step(), outliers.isProbeDue(bad, clock.nowMs, true)))
    expect(due).toEqual([false, false, true, false, false])
  })
})

describe('the time until a stream is silent', () => {
  it('is unknown until a call is answered', () => {
    const { outliers, good, time } = setUp()
    time(good, 9.5, 'cancelled')
    expect(outliers.silentMs).toBe(Infinity)
    time(good, 9.5)
    time(good, 5_000, 'silent')
    expect(outliers.silentMs).toBeCloseTo(100)
  })

  it('is ten times the geometric mean of about 16 calls, late answers included', () => {
    const { outliers, answer } = setUp()
    answer(1)
    outliers.answeredLate(999.5)
    expect(outliers.silentMs).toBeCloseTo(1_000)
    for (const _ of upTo(30)) outliers.answeredLate(99.5)
    outliers.answeredLate(100 * 2 ** 16 - 0.5)
    expect(outliers.silentMs).toBeCloseTo(2_000)
  })
})

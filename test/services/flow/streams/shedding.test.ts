/** The parts that decide which waiting call starts next, and which is shed. */
import { describe, expect, it } from 'vitest'
import { RingQueue } from '../../../../src/common/base/ring-queue.ts'
import { TASK_MS_MAX } from '../../../../src/common/ports/environment.ts'
import { Pace } from '../../../../src/services/flow/pace.ts'
import { CallQueue, OVERTAKES_MAX } from '../../../../src/services/flow/streams/call-queue.ts'
import type { Call } from '../../../../src/services/flow/streams/call.ts'
import { Forecast, isLongWait } from '../../../../src/services/flow/streams/forecast.ts'
import { Intake } from '../../../../src/services/flow/streams/intake.ts'
import { StartRate } from '../../../../src/services/flow/streams/start-rate.ts'
import { type Lane, PROVIDER_MARGIN, type Start, Starts } from '../../../../src/services/flow/streams/starts.ts'
import { manualTime, upTo } from '../manual-time.ts'

const times = <T>(count: number, value: T) => upTo(count).map(() => value)
const firsts = (count: number) => 'f'.repeat(count)

describe('Forecast', () => {
  /** Has seen these calls, one after another from time 0. */
  function after(durationsMs: number[]) {
    const forecast = new Forecast({ factor: 2, share: 0.1 })
    let nowMs = 0
    for (const ms of durationsMs) forecast.finished(nowMs, (nowMs += ms))
    return forecast
  }
  const MIXED = [...times(10, 100), 50, 200, 200]

  it('calls a wait long by its share of the timeout, and no wait never', () =>
    expect([isLongWait(0, 0), isLongWait(50, 1_000), isLongWait(250, 1_000), isLongWait(1e9, Infinity)]).toEqual([false, false, true, false]))

  it.each<[string, number[], { overloaded?: true; alone?: true; stream?: true }, number]>([
    ['without samples, its timeout is over', [], {}, 1_000],
    ['after one sample, its timeout is over', [300], {}, 1_000],
    ['normally, the quickest call would be late', MIXED, {}, 950],
    ['under overload, a slow call would lack its margin', MIXED, { overloaded: true }, 501],
    ['under overload, all but a rare stall would lack their margin', [...times(40, 100), 900], { overloaded: true }, 701],
    ['under overload without rivals, the quickest call would be late', MIXED, { overloaded: true, alone: true }, 950],
    ['under overload of slow calls, it has waited a little', [600, 600], { overloaded: true }, 101],
    ['under overload of calls that barely fit, it has waited a little', [960, 960], { overloaded: true }, 26],
    ['beside calls that outlast its timeout, that is over', [1_000, 1_000], {}, 1_000],
    ['under overload beside such calls, only the margin is left', [2_000, 2_000], { overloaded: true }, 900],
    ['a request beside quick and long calls, the quickest would be late', [300, 2_000], {}, 700],
    ['a stream beside quick and long calls, its timeout is over', [300, 2_000], { stream: true }, 1_000],
    ['after old samples have gone, the quickest recent call would be late', [10, ...times(200, 300)], {}, 700],
  ])('sheds a call once, %s', (_, durationsMs, { overloaded, alone, stream }, fromMs) => {
    const forecast = after(durationsMs)
    if (overloaded) forecast.shed(1_000, 0)
    const isLate = (waitedMs: number) => forecast.isTooLate(waitedMs, 1_000, !alone, stream)
    expect([0, fromMs - 1, fromMs, 1_001].map(isLate)).toEqual([false, false, true, true])
  })

  it('never sheds a call that has not waited', () => expect(after([5, 5]).isTooLate(0, 0, true)).toBe(false))

  it('takes calls that ran at the same time for one sample of the quickest', () => {
    const forecast = after([300])
    forecast.finished(299, 500)
    expect(forecast.quickestMs).toBe(0)
    forecast.finished(300, 700)
    expect(forecast.quickestMs).toBe(201)
    forecast.finished(700, 750)
    expect(forecast.quickestMs).toBe(50)
  })

  it.each([
    [100, 1_000, 100],
    [100, 1_001, 0],
    [3_000, 3_000, 3_000],
    [3_000, 3_001, 0],
  ])('after calls of %i ms and a pause of %i ms, expects %i ms', (ms, pauseMs, quickestMs) => {
    const forecast = after([ms, ms])
    forecast.started(0, 1_000, 2 * ms + pauseMs)
    expect(forecast.quickestMs).toBe(quickestMs)
  })

  it('is overloaded once all calls have waited long for a whole timeout', () => {
    const forecast = after([])
    const start = (waitedMs: number, nowMs: number, timeoutMs = 1_000) => (forecast.started(waitedMs, timeoutMs, nowMs), forecast.isOverloaded)
    expect([start(500, 0), start(500, 900), start(0, 950), start(500, 1_100), start(500, 2_100)]).toEqual(times(5, false))
    // A wait that is short only beside a long timeout does not show that the queue has gone.
    expect([start(500, 2_100, 60_000), start(500, 2_101), start(0, 2_102)]).toEqual([false, true, false])
  })

  it.each(['shed', 'missed'])('stays overloaded for one timeout after a call that it has %s', (how) => {
    const forecast = after([])
    if (how === 'shed') forecast.shed(1_000, 5_000)
    else forecast.missed(4_900, 1_000, 5_000)
    expect([5_999, 6_000].map((nowMs) => (forecast.started(0, 1_000, nowMs), forecast.isOverloaded))).toEqual([true, false])
  })

  it('takes a missed call for longer than it has run', () => {
    const forecast = after([10, 10])
    forecast.missed(5_000, 1_000, 5_200)
    expect([200, 490].map((waitedMs) => forecast.isTooLate(waitedMs, 1_000, true))).toEqual([false, true])
  })
})

describe('CallQueue', () => {
  const callOf = (name: string) => ({ name, wasSent: name[0] === 's', isRetry: name.includes('r') }) as unknown as Call
  function sendAll(queue: CallQueue): string {
    let order = ''
    for (let [call] = queue; call !== undefined; [call] = queue) {
      queue.delete(call)
      queue.sent(call)
      order += (call as unknown as { name: string }).name
    }
    return order
  }

  it('sends returned calls first, then first attempts, then retries, each in their order', () => {
    const queue = new CallQueue()
    for (const name of ['r1', 'f1', 's1', 'r2', 'sr', 'f2']) queue.add(callOf(name))
    expect([queue.size, sendAll(queue), queue.size]).toEqual([6, 's1srf1f2r1r2', 0])
  })

  it('lets one retry follow each run of first attempts, counted from when it waits', () => {
    const queue = new CallQueue()
    for (const name of firsts(5)) queue.add(callOf(name))
    sendAll(queue)
    for (const name of `rrr${firsts(2 * OVERTAKES_MAX + 1)}`) queue.add(callOf(name))
    expect(sendAll(queue)).toBe(`${firsts(OVERTAKES_MAX)}r${firsts(OVERTAKES_MAX)}rfr`)
  })
})

describe('Starts', () => {
  function provider() {
    const time = manualTime()
    const pace = new Pace(time.environment)
    const starts = new Starts(time.environment, pace)
    const forecast = new Forecast(PROVIDER_MARGIN)
    const lanes = new Map<string, Lane>()
    const [started, shed]: [string[], [name: string, waitedMs: number][]] = [[], []]
    /** The first letter of a name is the caller; `r` is a retry. */
    function call(name: string, { timeoutMs = 1_000, ms = 0, isAsync = false, kind = 'request' } = {}) {
      const stream = { isRunning: true, hasSettled: false, outcome: '', setup: { kind } }
      const end = (outcome: string) => {
        Object.assign(stream, { isRunning: false, hasSettled: true, outcome })
        starts.ended(start, time.nowMs)
      }
      const start: Start = {
        stream: stream as unknown as Start['stream'],
        arrivedMs: time.nowMs,
        budget: timeoutMs < Infinity ? { ms: timeoutMs, isRetry: name[0] === 'r', forecast } : undefined,
        startMs: undefined,
        isAsync: false,
        run: () => {
          started.push(name)
          time.block(ms)
          if (!isAsync) end('succeeded')
        },
        shed: (waitedMs) => (shed.push([name, waitedMs]), end('failed')),
      }
      const lane = lanes.get(name.charAt(0)) ?? new RingQueue()
      lanes.set(name.charAt(0), lane)
      starts.push(lane, start)
      return end
    }
    /** Makes the next calls wait for a later turn. */
    const occupy = () => pace.defer(() => {})
    return { time, starts, forecast, call, occupy, started, shed }
  }

  it('starts a call at once on an idle thread, and leaves no timer', () => {
    const { call, started, time } = provider()
    call('a')
    call('r')
    time.run(0)
    expect([started, time.tasks.size]).toEqual([['a', 'r'], 0])
  })

  it('lets callers take turns, of which a cancelled call costs none', () => {
    const { call, occupy, started, time } = provider()
    occupy()
    const ends = ['r1', 'r2', 'a1', 'a2', 'a3', 'b1', 'b2', 'c1', 'd1'].map((name) => call(name))
    for (const index of [0, 5, 7]) ends[index]?.('cancelled')
    expect(started).toEqual([])
    time.run()
    expect(started).toEqual(['a1', 'b2', 'd1', 'a2', 'a3', 'r2'])
  })

  it('lets one retry follow each run of first attempts, counted from when it waits', () => {
    const { call, occupy, started, time } = provider()
    for (const name of firsts(5)) call(name)
    occupy()
    for (const name of `rrr${firsts(2 * OVERTAKES_MAX + 1)}`) call(name)
    time.run()
    expect(started.slice(5).join('')).toBe(`${firsts(OVERTAKES_MAX)}r${firsts(OVERTAKES_MAX)}rfr`)
  })

  it('sheds the calls that have waited too long, but none without a timeout', () => {
    const { call, occupy, started, shed, time, forecast } = provider()
    occupy()
    call('a1', { timeoutMs: Infinity })
    call('a2')
    call('r1')
    call('b1', { timeoutMs: 60_000 })
    time.block(1_000)
    time.run()
    expect([started, shed, forecast.isOverloaded]).toEqual([['a1', 'b1'], [['a2', 1_000], ['r1', 1_000]], true])
  })

  it.each([
    ['request', []],
    ['stream', ['a']],
  ])('beside handlers that outlast the timeout, a late %s starts: %j', (kind, expected) => {
    const { call, occupy, started, time, forecast } = provider()
    forecast.finished(-2_000, 0)
    forecast.finished(0, 300)
    occupy()
    call('a', { kind })
    time.block(800)
    time.run()
    expect(started).toEqual(expected)
  })

  it.each(['a', 'r'])('sheds a call of %s with a short timeout while others are still ahead of it', (name) => {
    const { call, occupy, started, shed, time } = provider()
    occupy()
    for (const _ of upTo(18)) call('a', { ms: 30, timeoutMs: 60_000 })
    call(name, { timeoutMs: 300 })
    time.run()
    expect([started.length, shed.length]).toEqual([18, 1])
    expect(shed[0]?.[1]).toBeGreaterThan(200)
    expect(shed[0]?.[1]).toBeLessThanOrEqual(300)
  })

  it.each([
    [49, 49],
    [200, 49],
  ])('of a burst of %i blocking calls, serves the %i that fit, and refuses the rest well in time', (count, served) => {
    const { call, occupy, started, shed, time } = provider()
    time.run(50_000)
    occupy()
    for (const _ of upTo(count)) call('a', { ms: 20, timeoutMs: 990 })
    time.run()
    expect([started.length, shed.length]).toEqual([served, count - served])
    expect(shed.filter(([, waitedMs]) => waitedMs < 700)).toEqual([])
    expect(shed.filter(([, waitedMs]) => waitedMs > 850).length).toBeLessThan(3)
  })

  it('times a handler from its start, and only if it succeeds', () => {
    const { call, occupy, time, forecast } = provider()
    for (const [outcome, ms] of [['succeeded', 70], ['failed', 5], ['cancelled', 5], ['succeeded', 90]] as const) {
      occupy()
      const end = call('a', { isAsync: true })
      time.block(30)
      time.run(ms)
      end(outcome)
    }
    expect(forecast.quickestMs).toBe(70)
  })

  it.each([
    ['cancelled', 900, undefined, true],
    ['cancelled', 400, undefined, false],
    ['failed', 900, undefined, false],
    ['cancelled', 300, 600, true],
    ['cancelled', 10, 900, false],
  ])('a call that is %s after %i ms of waiting and %s of running shows overload: %s', (outcome, waitMs, runMs, isOverloaded) => {
    const { call, occupy, time, forecast } = provider()
    occupy()
    const end = call('a', { isAsync: true })
    time.block(waitMs)
    if (runMs !== undefined) time.run(runMs)
    end(outcome)
    expect(forecast.isOverloaded).toBe(isOverloaded)
  })

  it.each([
    ['a', true],
    ['r', false],
  ])('lasting waits of %s show overload: %s', (name, isOverloaded) => {
    const { call, occupy, time, forecast } = provider()
    for (const _ of upTo(6)) {
      occupy()
      call(name)
      time.block(300)
      time.run()
    }
    expect(forecast.isOverloaded).toBe(isOverloaded)
  })

  it('reads the sockets after a blocking handler, before the next call with a timeout', () => {
    const { call, started, time } = provider()
    call('a', { ms: 50 })
    call('b')
    expect(started).toEqual(['a'])
    time.run()
    expect(started).toEqual(['a', 'b'])
  })

  it.each([1_000, Infinity])('beside async handlers that saturate the thread, spaces calls of timeout %d only if it is finite', (timeoutMs) => {
    const { call, started, time, starts } = provider()
    call('a', { isAsync: true })
    time.block(900)
    time.run()
    for (const _ of upTo(5)) call('b', { isAsync: true, timeoutMs })
    time.run()
    expect(started.length === 6).toBe(timeoutMs === Infinity)
    starts.close()
    expect(time.tasks.size).toBe(0)
  })
})

describe('StartRate', () => {
  /** Ten handlers have ended, and one is running. */
  function loaded(timeoutMs = 1_000) {
    const time = manualTime()
    const rate = new StartRate(time.environment)
    /** @returns the gap between starts after one turn of the event loop */
    const turn = (busyMs: number, idleMs = 0, ended = 10) => {
      for (const _ of upTo(ended)) {
        rate.started(timeoutMs, time.nowMs)
        rate.ended()
      }
      time.block(busyMs)
      time.nowMs += idleMs
      time.step()
      for (const _ of upTo(100)) {
        if (rate.delayMs(time.nowMs) > 0 || ended === 0) break
        rate.started(timeoutMs, time.nowMs)
      }
      return rate.delayMs(time.nowMs)
    }
    rate.started(timeoutMs, time.nowMs)
    return { time, rate, turn }
  }

  it.each([
    ['a long and busy turn', 1_000, [[900, 0]], true],
    ['a long turn in which the process was suspended', 1_000, [[100, 800]], false],
    ['one stall of a thread that is mostly idle', 1_000, [[200, 0]], false],
    ['short busy turns', 1_000, times(12, [100, 0]), false],
    ['turns that are long beside the timeout', 200, times(12, [100, 0]), true],
    ['very long turns, whatever the timeout', 60_000, [[900, 0]], true],
    ['turns of a usual length, whatever the timeout', 10, times(30, [40, 0]), false],
  ])('after %s, paces only if calls would be late', (_, timeoutMs, turns, isPacing) => {
    const { rate, turn } = loaded(timeoutMs)
    const delaysMs = turns.map(([busyMs = 0, idleMs]) => turn(busyMs, idleMs))
    expect([rate.isPacing, Number(delaysMs.at(-1)) > 0]).toEqual([isPacing, isPacing])
  })

  it('nears the cost of a call with a second long turn, and exceeds it only for sockets that are behind', () => {
    const gapsMs = [false, true].flatMap((isBehind) => {
      const { rate, time } = loaded()
      return upTo(2).map(() => {
        for (const _ of upTo(10)) {
          rate.started(1_000, time.nowMs)
          rate.ended()
        }
        if (isBehind) rate.leaveTime()
        time.block(900)
        time.step()
        const [startMs, endMs] = [time.nowMs, time.nowMs + 90_000]
        let count = 0
        for (let nowMs = startMs; nowMs < endMs && count < 9_000; nowMs += rate.delayMs(nowMs)) {
          rate.started(1_000, nowMs)
          count++
        }
        return 1_000 / count
      })
    })
    expect(gapsMs.map((share) => (share < 0.2 ? 'none' : share < 0.7 ? 'part' : share < 1 ? 'near' : share < 1.3 ? 'above' : 'far'))).toEqual(['part', 'near', 'part', 'above'])
  })

  it('never delays a call while no handler runs', () => {
    const { rate, time } = loaded()
    time.block(900)
    time.step()
    for (const _ of upTo(5)) rate.started(1_000, time.nowMs)
    for (const _ of upTo(5)) rate.ended()
    expect([rate.isIdle, rate.isPacing, rate.delayMs(time.nowMs) > 0]).toEqual([false, true, true])
    rate.ended()
    expect([rate.isIdle, rate.isPacing, rate.delayMs(time.nowMs)]).toEqual([true, false, 0])
  })

  it.each([
    ['releases the brake on an idle thread', 0, true, false],
    ['keeps the brake on a busy thread', 25, true, true],
    ['keeps the brake while no handler ends', 0, false, true],
  ])('%s', (_, busyMs, doesEnd, isPacing) => {
    const { rate, time, turn } = loaded()
    turn(900)
    for (const _ of upTo(45)) {
      rate.started(1_000, time.nowMs)
      if (doesEnd) rate.ended()
      time.block(busyMs)
      time.step()
    }
    expect(rate.isPacing).toBe(isPacing)
  })

  it('stops measuring some time after the last start, and then begins afresh', () => {
    const { rate, time, turn } = loaded()
    turn(900)
    expect(time.tasks.size).toBe(1)
    time.run(3_000)
    expect([time.tasks.size, rate.isPacing]).toEqual([0, false])
    rate.started(1_000, time.nowMs)
    time.run(30)
    expect([time.tasks.size, rate.isPacing]).toEqual([1, false])
  })
})

describe('Intake', () => {
  it.each([
    ['a handler that has blocked the thread', 10 * TASK_MS_MAX, 0, false, true],
    ['a blocking handler that has settled', 10 * TASK_MS_MAX, 0, 'late', true],
    ['a quick handler', TASK_MS_MAX, 0, false, false],
    ['mostly idle time', 5 * TASK_MS_MAX, 5 * TASK_MS_MAX, false, false],
    ['other work after a quick handler has settled', 10 * TASK_MS_MAX, 0, 'early', false],
  ])('tells whether %s calls for reading', (_, busyMs, idleMs, settles, isBlocked) => {
    const time = manualTime()
    const intake = new Intake(time.environment)
    time.block(500)
    intake.started(time.nowMs)
    if (settles === 'early') intake.settled(time.nowMs)
    time.block(busyMs)
    time.run(idleMs)
    if (settles === 'late') intake.settled(time.nowMs)
    expect(intake.wasBlocked(time.nowMs)).toBe(isBlocked)
  })

  it('is behind after several full reads in a row, until one is short or the sockets are empty', () => {
    const time = manualTime()
    const intake = new Intake(time.environment)
    const read = (calls: number, gapMs = 0.5) => {
      time.block(20)
      for (const _ of upTo(calls)) intake.arrived((time.nowMs += gapMs))
      return [intake.started(time.nowMs), intake.isBehind]
    }
    const full = () => read(2 * TASK_MS_MAX + 1)
    expect([read(50, 5), full()]).toEqual([[false, false], [true, false]])
    upTo(9).forEach(full)
    expect([read(0), read(2), full()]).toEqual([[false, true], [false, false], [true, false]])
    upTo(9).forEach(full)
    intake.whenRead(() => {})
    time.run()
    expect(intake.isBehind).toBe(false)
  })

  it('reads for two turns at least, until one brings no call, but not for ever', () => {
    const turnsWith = (busyTurns: number) => {
      const time = manualTime()
      const intake = new Intake(time.environment)
      let [turns, reads] = [0, 0]
      intake.whenRead(() => reads++)
      for (; time.tasks.size > 0 && turns < 100; time.step()) if (turns++ < busyTurns) intake.arrived(++time.nowMs)
      return reads === 1 ? turns : Infinity
    }
    expect([turnsWith(0), turnsWith(4), turnsWith(100) < 50]).toEqual([2, 5, true])
  })
})

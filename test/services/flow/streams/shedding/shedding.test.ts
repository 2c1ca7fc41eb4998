/** The parts that decide which waiting call starts next, and which is shed. */
import fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { TASK_MS_MAX } from '../../../../../src/common/ports/environment.ts'
import { TimeSlicer } from '../../../../../src/services/flow/time-slicer.ts'
import { CallQueue } from '../../../../../src/services/flow/streams/calling/call-queue.ts'
import { OVERTAKES_MAX } from '../../../../../src/services/flow/streams/shedding/shedding.ts'
import type { Call } from '../../../../../src/services/flow/streams/calling/call.ts'
import { Intake } from '../../../../../src/services/flow/streams/serving/intake.ts'
import { type Ending, NO_EVIDENCE, isLongWait, isOverloaded, isStale, learn } from '../../../../../src/services/flow/streams/shedding/shedding.ts'
import { Lane, type Start, Starts } from '../../../../../src/services/flow/streams/serving/starts.ts'
import { manualTime, upTo } from '../../manual-time.ts'

const times = <T>(count: number, value: T) => upTo(count).map(() => value)
const firsts = (count: number) => 'f'.repeat(count)

const ending = (type: Ending['type'], waitedMs: number, ranMs: number, timeoutMs = 1_000): Ending => ({ type, waitedMs, ranMs, timeoutMs })
const after = (calls: Ending[], nowMs = 0) => calls.reduce((state, call) => learn(state, call, nowMs), NO_EVIDENCE)
const MISSES = times(4, ending('timed-out', 960, 40))

describe('the rule', () => {
  it('calls a wait long by its share of the timeout, and no wait never', () =>
    expect([isLongWait(0, 0), isLongWait(50, 1_000), isLongWait(250, 1_000), isLongWait(1e9, Infinity)]).toEqual([false, false, true, false]))

  it.each<[string, Ending[], number | undefined]>([
    ['answers at the last moment', times(100, ending('answered', 900, 99)), undefined],
    ['calls that are slow by themselves', times(100, ending('timed-out', 50, 950)), undefined],
    ['three misses', MISSES.slice(1), undefined],
    ['a miss in every ten calls', upTo(200).map((at) => ending(at % 10 ? 'answered' : 'timed-out', 900, 100)), undefined],
    ['callers that leave while others stay longer', upTo(99).map((at) => (at % 5 ? ending('left', 300, 50) : ending('answered', 300, 200))), undefined],
    ['four misses', MISSES, 721],
    ['a further miss', [...MISSES, ending('timed-out', 720, 280)], 541],
    ['callers that leave at one age', times(5, ending('left', 280, 20)), 211],
    ['an answer that has needed more', [...MISSES, ending('answered', 500, 400)], 501],
    ['quick answers after a stall', [...times(4, ending('timed-out', 100, 900)), ...times(200, ending('answered', 0, 5))], 750],
  ])('after %s, a call is stale from the wait that the evidence shows', (_, calls, fromMs) => {
    const state = after(calls)
    expect(upTo(1_001).find((waitedMs) => isStale(state, waitedMs, 1_000, 0))).toBe(fromMs)
  })

  it('asks a longer timeout for the same reserve, and a shorter one for the same share', () => {
    const staleFrom = (timeoutMs: number) => upTo(timeoutMs).find((ms) => isStale(after(MISSES), ms, timeoutMs, 0))
    expect([staleFrom(10_000), staleFrom(110)]).toEqual([9_721, 80])
  })

  it('sheds only on evidence, older calls first, never a new call, and not for ever', () => {
    const share = fc.integer({ min: 0, max: 100 }).map((percent) => percent / 100)
    const call = fc
      .tuple(fc.constantFrom('answered', 'timed-out', 'left'), share, share, fc.constantFrom(0, 100, 1_000, 5_000))
      .map(([type, waited, ran, ms]) => ending(type, waited * ms, (type === 'timed-out' ? 1 : ran) * (1 - waited) * ms, ms))
    let overloads = 0
    const holds = (steps: [Ending, number][]) => {
      let [state, nowMs, misses] = [NO_EVIDENCE, 0, 0]
      for (const [one, gapMs] of steps) {
        const wasOverloaded = isOverloaded(state, (nowMs += gapMs))
        const mayBeMiss = one.type !== 'answered' && isLongWait(one.waitedMs, one.timeoutMs)
        misses += Number(mayBeMiss)
        state = learn(Object.freeze(state), one, nowMs)
        const isNew = !wasOverloaded && isOverloaded(state, nowMs)
        overloads += Number(isNew)
        const stale = [0, 50, 300, 600, 999].map((ms) => Number(isStale(state, ms, 1_000, nowMs))).join('')
        if (isNew && (!mayBeMiss || misses < 4)) return false
        if (!(isOverloaded(state, nowMs) ? /^00+1*$/ : /^0+$/).test(stale)) return false
        if (!Object.values(state.overload ?? {}).every(Number.isFinite)) return false
      }
      return !isOverloaded(state, nowMs + 45 * 5_000)
    }
    fc.assert(fc.property(fc.array(fc.tuple(call, fc.nat(500)), { maxLength: 80, size: 'max' }), holds), { seed: 1, numRuns: 300 })
    expect(overloads).toBeGreaterThan(100)
  })
})

describe('CallQueue', () => {
  const callOf = (name: string) => ({ name, setup: {}, wasSent: name[0] === 's', isRetry: name.includes('r') }) as unknown as Call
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
    const slicer = new TimeSlicer(time.environment)
    const starts = new Starts(time.environment, slicer)
    const service = { shedding: NO_EVIDENCE }
    let lastId = 0
    const lanes = new Map<string, Lane>()
    const [started, shed]: [string[], [name: string, waitedMs: number][]] = [[], []]
    /** The first letter of a name is the caller; `r` is a retry. */
    function call(name: string, { timeoutMs = 1_000, ms = 0, isAsync = false, kind = 'request' } = {}) {
      const lane = lanes.get(name.charAt(0)) ?? new Lane()
      const stream = { isRunning: true, hasSettled: false, outcome: '', setup: { id: ++lastId, kind } }
      const end = (outcome: string) => {
        Object.assign(stream, { isRunning: false, hasSettled: true, outcome })
        starts.ended(start, time.nowMs)
      }
      const start: Start = {
        stream: stream as unknown as Start['stream'],
        arrivedMs: time.nowMs,
        budget: timeoutMs < Infinity ? { ms: timeoutMs, isRetry: name[0] === 'r', service } : undefined,
        startMs: undefined,
        unreadMs: 0,
        lane,
        run: () => {
          started.push(name)
          time.block(ms)
          if (!isAsync) end('succeeded')
        },
        shed: (waitedMs) => (shed.push([name, waitedMs]), end('failed')),
      }
      lanes.set(name.charAt(0), lane)
      starts.push(start)
      return Object.assign(end, { cancel: (reason?: string) => starts.cancelled(lane, stream.setup.id, reason) })
    }
    /** Makes the next calls wait for a later turn. */
    const occupy = () => slicer.defer(() => {})
    return { time, service, call, occupy, started, shed }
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

  it('under overload, sheds two stale calls for each arrival, but none without a timeout', () => {
    const { call, occupy, started, shed, time, service } = provider()
    service.shedding = after(MISSES, time.nowMs)
    occupy()
    call('b1', { timeoutMs: Infinity })
    for (const name of ['a1', 'a2', 'a3']) call(name)
    time.block(900)
    for (const name of ['b2', 'a4']) call(name)
    time.run()
    expect([started, shed]).toEqual([['b1', 'a3', 'b2', 'a4'], [['a1', 900], ['a2', 900]]])
  })

  it.each([
    ['request', 1_001, ['a']],
    ['stream', 999, ['a']],
    ['stream', 1_001, []],
  ])('without evidence, a %s that has waited %i ms starts: %j', (kind, ms, expected) => {
    const { call, occupy, started, shed, time } = provider()
    occupy()
    call('a', { kind })
    time.block(ms)
    time.run()
    expect([started, shed.length]).toEqual([expected, 1 - expected.length])
  })

  it.each([
    ['timed-out', 500, true],
    ['timed-out', 10, false],
    ['left', 500, true],
    [undefined, 500, false],
    [undefined, 950, false],
  ])('a cancel with the reason %s after a wait of %i ms shows overload, even after the reply: %s', (reason, waitMs, expected) => {
    const { call, occupy, time, service } = provider()
    for (const _ of upTo(8)) {
      occupy()
      const { cancel } = call('a')
      time.block(waitMs)
      time.run()
      cancel(reason)
    }
    expect(isOverloaded(service.shedding, time.nowMs)).toBe(expected)
  })

  it('reads the sockets after a blocking handler, before the next call with a timeout', () => {
    const { call, started, time } = provider()
    call('a', { ms: 50 })
    call('b')
    expect(started).toEqual(['a'])
    time.run()
    expect(started).toEqual(['a', 'b'])
  })

  it('starts calls at once after other work has blocked the thread', () => {
    const { call, started, time } = provider()
    const end = call('a', { isAsync: true })
    time.run()
    time.block(900)
    end('succeeded')
    for (const _ of upTo(5)) call('b', { isAsync: true })
    expect(started).toHaveLength(6)
  })
})

it('Intake reads until a turn brings no call, but no longer than the handler took', () => {
  const turnsWith = (busyTurns: number, turnMs = 1) => {
    const time = manualTime()
    const intake = new Intake(time.environment)
    let [turns, reads] = [0, 0]
    intake.returned(time.nowMs - 4 * TASK_MS_MAX, time.nowMs, false)
    intake.whenRead(() => reads++)
    for (; time.tasks.size > 0 && turns < 100; time.step()) if (turns++ < busyTurns) intake.arrived((time.nowMs += turnMs))
    return reads === 1 ? turns : Infinity
  }
  expect([turnsWith(0), turnsWith(4), turnsWith(100), turnsWith(100, 500)]).toEqual([2, 5, 20, 1])
})

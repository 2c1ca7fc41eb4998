/** Targeted faults are written down so that a plan hits the same envelopes. */
import { describe, expect, it } from 'vitest'
import { Arrivals } from '../../../../src/testing/explore/targeting/targeted-faults.ts'
import { Heartbeats, SeenMessages, kindOf } from '../../../../src/testing/explore/targeting/novel-messages.ts'
import { Sends } from '../../../../src/testing/explore/targeting/sends.ts'
import { sent } from '../events.ts'
import { routeOf, stubWorld, textsOf } from './stub-world.ts'

describe('a fault', () => {
  it('is armed up to 50 ms early, after the previous arrival, or else counts the arrivals', () => {
    const arrivals = new Arrivals()
    const noted = [0.5, 20, 100.5, 100.7, 100.7, 101, 101].map((nowMs) => Object.values(arrivals.note('a', nowMs)))
    expect(noted).toEqual([[0, undefined], [1, undefined], [50, undefined], [100, 2], [100, 3], [101, undefined], [101, 2]])
    expect(arrivals.note('b', 30)).toEqual({ atMs: 0, nth: undefined })
  })

  it('names the message and the path of its envelope', () => {
    const { targeted, faults } = stubWorld()
    const arrived = (from: number, to: number, name: string) => targeted.arrived(routeOf(sent(0, from, to, name)))
    arrived(1, 2, 'put')('drop')
    for (const other of [arrived(1, 3, 'put'), arrived(3, 2, 'put'), arrived(1, 2, 'get')]) other('delay', 5)
    arrived(1, 2, 'put')('crash', 9, 2)
    expect(textsOf(faults)).toEqual(['0 drop next put 1>2', '0 delay next put 1>3 5ms', '0 delay next put 3>2 5ms', '0 delay next get 1>2 5ms', '0 crash 2 for 9ms after 2nd put 1>2'])
    expect(targeted.count).toBe(5)
  })

  it('is injected at the next free tenth of a millisecond, until the faults end', () => {
    const { stub, targeted, faults, tasks, injected } = stubWorld()
    const heal = { type: 'heal' } as const
    stub.nowMs = 10.25
    expect([5, 5, 5, 989.7].map((inMs) => targeted.inject([heal], inMs))).toEqual([15.3, 15.301, 15.302, 1_000])
    expect(textsOf(faults)).toEqual(['15.3 heal', '15.301 heal', '15.302 heal'])
    for (const { run } of tasks) run()
    expect(injected).toEqual([heal, heal, heal])
  })

  it('gets the delay that its envelope has had in the end', () => {
    const { stub, targeted, faults, rescheduledMs } = stubWorld()
    stub.nowMs = 60
    const add = targeted.arrived(routeOf(sent(60, 1, 2, 'put')))
    const [, held] = [add('duplicate'), add('delay', 900)]
    stub.nowMs = 70.25
    stub.clock.at(72.3, () => {})
    expect(targeted.release(held, 2)).toBeCloseTo(72.301, 6)
    expect(textsOf(faults)).toEqual(['10 duplicate next put 1>2', '10 delay next put 1>2 12.301ms'])
    expect(rescheduledMs).toEqual([12.301])
  })
})

describe('the kind of a message', () => {
  it.each<[unknown, string, boolean]>([
    ['ping', 'ping ', false],
    [null, 'message ', false],
    [Buffer.from('a'), 'message ', false],
    [{ type: 'put', term: 1, last: null, entries: [], bytes: Buffer.alloc(0) }, 'put ', false],
    [{ type: 'put', ok: true, entries: [1], done: false }, 'put y+n', true],
    [{ type: 'put', bytes: Buffer.from('a'), value: { a: 1 } }, 'put ++', true],
  ])('%j is "%s"', (msg, kind, hasPayload) => {
    expect(kindOf(msg)).toEqual({ kind, hasPayload })
  })

  it('is known for an envelope that was sent, and otherwise its name', () => {
    const sends = new Sends()
    const [known, unknown] = [sent(0, 1, 2, { type: 'put', ok: true }), sent(0, 1, 2, 'put')]
    sends.note(known)
    expect([known, unknown].map((event) => sends.kindOf(routeOf(event)))).toEqual(['put y', 'put'])
  })
})

it('a value is novel once for each process, and never if it is no JSON', () => {
  const seen = new SeenMessages()
  const circular: unknown[] = []
  circular.push(circular)
  expect([seen.note(1, 'a'), seen.note(1, 'a'), seen.note(2, 'a'), seen.note(1, circular)].map((novel) => novel?.kind)).toEqual(['a ', undefined, 'a ', undefined])
  seen.forget(1)
  expect([seen.note(1, 'a')?.kind, seen.note(2, 'a')]).toEqual(['a ', undefined])
})

describe('heartbeats', () => {
  const after = (times: readonly number[], isAnswer = false) => {
    const heartbeats = new Heartbeats()
    return { heartbeats, beats: times.map((atMs) => heartbeats.note(sent(atMs, 1, 2, 'beat'), isAnswer)) }
  }

  it.each([
    [[10, 15, 20, 25, 31], [false, false, true, true, false]],
    [[10, 14, 18], [false, false, false]],
    [[10, 20, 29.9], [false, false, false]],
  ])('keep an interval of at least 5 ms: %j', (times, expected) => {
    const { heartbeats, beats } = after(times)
    expect([beats, heartbeats.areSeen]).toEqual([expected, expected.includes(true)])
    expect(after(times, true).beats).toEqual(expected)
  })

  it('are any twelve messages of a kind on a path', () => {
    const { heartbeats } = after(Array.from({ length: 11 }, (_, index) => index ** 2))
    for (const other of [sent(200, 1, 3, 'beat'), sent(200, 3, 2, 'beat'), sent(200, 1, 2, 'put')]) heartbeats.note(other, false)
    expect(heartbeats.areSeen).toBe(false)
    heartbeats.note(sent(200, 1, 2, 'beat'), false)
    expect(heartbeats.areSeen).toBe(true)
  })

  it('make work of what their sender says unasked until the next is due', () => {
    const { heartbeats } = after([10, 20, 30])
    const sends = [sent(35, 1, 2, 'beat'), sent(35, 2, 1, 'other'), sent(35, 1, 2, 'answer'), sent(40, 1, 2, 'put'), sent(41, 1, 2, 'late')]
    for (const event of sends) heartbeats.note(event, event.msg === 'answer')
    expect(sends.map(({ msg }) => msg).filter((msg) => heartbeats.isWork(kindOf(msg).kind))).toEqual(['put'])
    const follower = after([10, 20, 30], true).heartbeats
    follower.note(sent(35, 1, 2, 'put'), false)
    expect(follower.isWork('put ')).toBe(false)
  })
})

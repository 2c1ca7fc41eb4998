/** The order in which a caller prefers the providers of a service. */
import { describe, expect, it } from 'vitest'
import { type Availability, Balancer } from '../../../../../src/services/flow/streams/calling/balancer.ts'
import type { Reputation } from '../../../../../src/services/flow/streams/calling/outliers.ts'
import { upTo } from '../../manual-time.ts'
import { recordOf, setupOf } from './offers.ts'

const [REQUEST, STREAM] = [setupOf('request'), setupOf('stream')]
const after = (...pids: number[]) =>
  setupOf('request', { attempts: { left: 1, tried: new Set(pids) } })
const COMPARED = {} as Reputation['failing']

function setUp(count = 3) {
  const dice = { next: 0.5 }
  const balancer = new Balancer({ random: () => dice.next, monotonicMs: () => 0 })
  for (const index of upTo(count)) balancer.add(recordOf(index + 1))
  const states: Record<number, ReturnType<Availability>> = {}
  const choose = (setup = REQUEST, nowMs = 0) =>
    balancer.choose(({ pid }) => states[pid] ?? 'ready', nowMs, setup)?.pid
  const next = (calls: number, setup = REQUEST, nowMs = 0) =>
    upTo(calls).map(() => choose(setup, nowMs))
  return { balancer, dice, states, choose, next, at: (pid: number) => balancer.offers.get(pid)! }
}

it('rotates among equal providers from a random start, and begins with one that is new', () => {
  const { balancer, dice, next } = setUp(0)
  for (const [index, draw] of [0.9, 0.1, 0.5].entries()) {
    dice.next = draw
    balancer.add(recordOf(index + 1))
  }
  expect(next(4)).toEqual([2, 3, 1, 2])
  const early = setUp(1)
  early.choose()
  early.balancer.add(recordOf(2))
  expect(early.next(2)).toEqual([2, 1])
})

it('prefers the fewest pending calls, among which a failure counts for 100 ms', () => {
  const { at, next } = setUp()
  at(1).pending = 1
  at(2).failed(0)
  expect([next(2, REQUEST, 99), next(3, REQUEST, 100)]).toEqual([
    [3, 3],
    [2, 3, 2],
  ])
})

it('skips providers that are full, away, refusing, at their limit or to be waited for', () => {
  const { balancer, states, at, next } = setUp(7)
  Object.assign(states, { 1: 'full', 2: 'away' })
  at(3).isRefusing = true
  at(4).isFull = true
  at(5).askedPermits = 1
  balancer.add(recordOf(6, { concurrency: 2 }))
  at(6).pending = 2
  at(7).pending = 9
  expect(next(2)).toEqual([7, 7])
})

it('prefers a probe, a permit, a usual, a slow, a tried and a failing provider, whatever their loads', () => {
  const { states, at, choose } = setUp(6)
  at(1).reputation.ejectedAs = 'failing'
  at(3).reputation.ejectedAs = 'slow'
  at(5).permits = 1
  Object.assign(at(6).reputation, { ejectedAs: 'slow', quickProbes: 1 })
  for (const pid of [1, 2, 3, 4, 5, 6]) at(pid).pending = pid
  const order = upTo(7).map(() => {
    const pid = choose(after(2))
    states[pid ?? 0] = 'away'
    return pid
  })
  expect(order).toEqual([6, 5, 4, 3, 2, 1, undefined])
  expect([at(6).reputation.isProbing, at(3).reputation.isProbing]).toEqual([true, false])
})

it('judges the open streams before it chooses', () => {
  const { balancer, at, choose } = setUp()
  const call = { setup: STREAM, isSheddable: false, isRetry: false, waitedMs: 0, priorMs: 0 }
  balancer.results.progressed(balancer.results.place(call, at(1), 0), false, 1)
  choose(STREAM, 250)
  expect(at(1).reputation.streak).toBe(1)
})

it('uses each permit once', () => {
  const { at, next } = setUp()
  Object.assign(at(3), { permits: 2, isFull: true })
  expect([next(5), at(3).permits, at(1).permits]).toEqual([[3, 3, 1, 2, 1], 0, 0])
})

describe('a failing provider', () => {
  function failing() {
    const all = setUp(2)
    all.at(1).reputation.ejectedAs = 'failing'
    return all
  }

  it('gets only probes while another is full, and none of a call that has tried it', () => {
    const { states, choose } = failing()
    states[2] = 'full'
    const chosen = [
      choose(STREAM, 8_999),
      choose(after(1), 9_000),
      choose(STREAM, 9_000),
      choose(STREAM, 9_001),
    ]
    expect(chosen).toEqual([undefined, undefined, 1, undefined])
  })

  it.each([
    ['a request', REQUEST, [1, 2]],
    ['a stream with a policy', setupOf('stream', { policy: {} }), [1, 2]],
    ['a stream', STREAM, [2, 2]],
  ])('is probed after 9 s without calls, except by plain streams: %s', (_, setup, expected) => {
    expect(failing().next(2, setup, 9_000)).toEqual(expected)
  })

  it('gets every 25th call at most', () => {
    expect(failing().next(30, STREAM, 1_000).indexOf(1)).toBe(24)
  })

  it.each([
    ['replaced', (balancer: Balancer) => balancer.add(recordOf(1, { ref: 2 }))],
    ['removed', (balancer: Balancer) => balancer.remove(recordOf(1))],
  ])('no longer counts as ejected when its offer is %s', (_, change) => {
    const { balancer, at } = setUp(2)
    for (const index of upTo(20)) {
      const call = { setup: REQUEST, isSheddable: false, isRetry: false, waitedMs: 0, priorMs: 0 }
      const placement = balancer.results.place(call, at(1 + (index % 2)), index)
      balancer.results.ended(placement, index % 2 === 0 ? 'failed' : 'done', index + 1)
    }
    expect(balancer.ejected).toBe(1)
    change(balancer)
    expect(balancer.ejected).toBe(0)
  })
})

it.each([{ streak: -1 }, { slow: COMPARED }, { failing: COMPARED }])(
  'gives a suspect provider only its share of streams, although it has the fewest: %j',
  (suspicion) => {
    const { at, next } = setUp()
    next(3)
    Object.assign(at(1).reputation, suspicion)
    at(2).pending = at(3).pending = 5
    expect([next(7, STREAM), next(2)]).toEqual([
      [1, 2, 3, 1, 2, 3, 1],
      [1, 1],
    ])
  },
)

it('gives a provider whose failures are compared its share at random, despite its penalty', () => {
  const { dice, at, next } = setUp(4)
  at(4).reputation.failing = COMPARED
  at(4).failed(0)
  dice.next = 0.24
  expect(next(2)).toEqual([4, 4])
  dice.next = 0.25
  expect([next(4), next(4, REQUEST, 100)]).toEqual([
    [1, 2, 3, 1],
    [2, 3, 1, 2],
  ])
})

it('keeps an offer when an outdated record of its provider is removed', () => {
  const { balancer } = setUp(1)
  for (const record of [recordOf(1, { ref: 2 }), recordOf(1, { incarnation: 'b' }), recordOf(2)])
    balancer.remove(record)
  expect(balancer.ownerOf('key')?.pid).toBe(1)
  balancer.remove(recordOf(1))
  expect(balancer.ownerOf('key')).toBeUndefined()
})

/** The ejection of providers, over thousands of calls. */
// @module-tag simulation
import {
  EMPTY,
  NEVER,
  catchError,
  concat,
  map,
  mergeMap,
  range,
  repeat,
  throwError,
  timer,
} from 'rxjs'
import { describe, expect, it } from 'vitest'
import * as rx from '../../../../../src/index.ts'
import type { World } from '../../../../../src/testing.ts'
import { type On, Work, cluster, upTo } from '../../cluster.ts'
import { FAULTS, at, atOnce, feeds, itAvoidsEachFault } from '../long-streams.ts'
import '../../../../support/refuse-warnings.ts'

interface Behaviour {
  ms: number
  fails?: boolean
}

/** Node 1 keeps calls pending at the nodes 2 to 4. */
function pool(
  on: On,
  world: World,
  pending: number,
  behave: (pid: number, call: number) => Behaviour,
) {
  const reached: number[] = []
  for (const pid of [2, 3, 4]) {
    const work = () => {
      const { ms, fails } = behave(pid, reached.push(pid))
      const end = () => {
        if (fails) throw Object.assign(new Error('no such row'), { code: 'NOT_FOUND' })
        return pid
      }
      return ms === 0 ? end() : timer(ms).pipe(map(end))
    }
    on(pid, (node) => rx.handle(node, Work, work, { offer: true, failed: () => undefined }))
  }
  const call = (node: rx.ClusterNode) =>
    rx
      .request(node, rx.oneOf(), Work, 0)
      .pipe(
        catchError((error) =>
          rx.isClusterError(error, 'REMOTE_ERROR') ? EMPTY : throwError(() => error),
        ),
      )
  on(1, (node) => range(pending).pipe(mergeMap(() => call(node).pipe(repeat()))), 0)
  return {
    ejected: () => world.node(1).stats().flow?.providersEjected,
    /** Returns the share of node 4 in the next calls. */
    share(calls: number) {
      const from = reached.length
      expect(world.runUntil(() => reached.length >= from + calls, 600_000)).toBe(true)
      return reached.slice(from).filter((pid) => pid === 4).length / (reached.length - from)
    },
  }
}

describe.each([1, 8])('with %i calls at a time', (pending) => {
  it.each([
    ['fails at once', { ms: 0, fails: true }],
    ['is ten times slower', { ms: 1_000 }],
  ])('a provider that %s gets at most a tenth, until it recovers', (_, bad) =>
    cluster(
      (on, world) => {
        let isBad = true
        const { share, ejected } = pool(on, world, pending, (pid) =>
          isBad && pid === 4 ? bad : { ms: 100 },
        )
        expect(share(300)).toBeLessThanOrEqual(0.1)
        expect(ejected()).toBe(1)
        isBad = false
        expect(world.runUntil(() => ejected() === 0, 10_000)).toBe(true)
        expect(share(90)).toBeGreaterThan(0.25)
      },
      { peers: 4 },
    ),
  )

  it.each([
    ['every call', () => true],
    ['every third call', (call: number) => call % 3 === 0],
    ['calls at random', () => Math.random() < 0.4],
  ])('errors of %s at all providers eject nobody', (_, fails) =>
    cluster(
      (on, world) => {
        const { share, ejected } = pool(on, world, pending, (_, call) => ({
          ms: 20,
          fails: fails(call),
        }))
        for (const _ of upTo(40)) {
          share(10)
          expect(ejected()).toBe(0)
        }
        expect(share(150)).toBeGreaterThan(0.2)
      },
      { peers: 4 },
    ),
  )
})

describe('long streams', () => {
  describe.each([
    [500, 1_000],
    [500, 3_600_000],
    [50, 3_600_000],
  ])('that open every %i ms and last %i ms', (everyMs, stayMs) => itAvoidsEachFault(everyMs, stayMs))

  it.each(upTo(8))('avoid two providers that break together soon, beside a quiet one (seed %i)', (seed) =>
    cluster(
      (on) => {
        const open = feeds(on, 200, 3_600_000, (pid) => (pid > 2 ? FAULTS['fails at once']() : NEVER))
        const reached = open(160)
        expect(at(2, reached.slice(0, 24))).toBeGreaterThanOrEqual(7)
        expect(at(2, reached)).toBeGreaterThanOrEqual(128)
      },
      { peers: 4, seed },
    ))

  it.each([
    ['quiet', () => NEVER],
    ['quiet for half of the users', () => (Math.random() < 0.5 ? NEVER : atOnce())],
    ['quiet for a random time', () => concat(timer(-5_000 * Math.log(1 - Math.random())), NEVER)],
  ])('that are %s everywhere eject nobody', (_, feed) =>
    cluster(
      (on, world) => {
        const open = feeds(on, 200, 20_000, feed)
        const reached = upTo(30).flatMap(() => {
          expect(world.node(1).stats().flow?.providersEjected ?? 0).toBe(0)
          return open(10)
        })
        for (const pid of [2, 3, 4]) expect(at(pid, reached)).toBeGreaterThan(85)
      },
      { peers: 4 },
    ),
  )
})

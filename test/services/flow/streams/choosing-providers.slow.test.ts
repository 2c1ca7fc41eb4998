/** Which provider gets a call: ejection, the list of providers, and keys that move. */
import {
  EMPTY,
  NEVER,
  type Observable,
  Subject,
  catchError,
  concat,
  map,
  merge,
  mergeMap,
  of,
  range,
  repeat,
  retry,
  startWith,
  switchMap,
  takeUntil,
  throwError,
  timer,
} from 'rxjs'
import { describe, expect, it } from 'vitest'
import * as rx from '../../../../src/index.ts'
import type { World } from '../../../../src/testing.ts'
import { Numbers, type On, Work, cluster, upTo } from '../cluster.ts'
import { withBus } from '../simulated-bus.ts'
import '../../../refuse-warnings.ts'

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

it('the first calls of many nodes go to different providers', () =>
  cluster(
    (on) => {
      for (const pid of [1, 2, 3]) on(pid, (node) => rx.serve(node, Numbers, () => of(pid)), 0)
      const first = upTo(9).flatMap(
        (index) => on(4 + index, (node) => rx.observe(node, rx.oneOf(), Numbers, 0)).values,
      )
      expect(first).toHaveLength(9)
      expect(new Set(first).size).toBeGreaterThan(1)
    },
    { peers: 12 },
  ))

it('providers lists the nodes that offer a service, until they drain or are lost', () =>
  cluster((on, world) => {
    const until = new Subject<void>()
    const list = on(1, (node) => rx.providers(node, Work))
    on(3, (node) => rx.handle(node, Work, () => 0, { offer: true }))
    on(2, (node) => rx.handle(node, Work, () => 0, { offer: true, until }))
    on(1, (node) => rx.handle(node, Work, () => 0))
    on(1, (node) => rx.serve(node, Numbers, () => NEVER))
    expect(on(2, (node) => rx.providers(node, Numbers)).values).toEqual([[1]])
    world.as(2, () => until.next())
    world.crash(3)
    world.run(10_000)
    world.as(1, (node) => void node.close())
    world.run(6_000)
    expect([list.values, list.end]).toEqual([[[], [3], [2, 3], [3], []], 'complete'])
  }))

describe('followKey', () => {
  const feed = (node: rx.ClusterNode) =>
    rx.serve(node, Numbers, () => NEVER.pipe(startWith(node.pid)))

  it('ends only the streams whose key has moved, and only if they ask for it', () =>
    cluster((on) => {
      const open = (followKey?: boolean) =>
        upTo(12).map((key) =>
          on(1, (node) => rx.observe(node, rx.oneOf({ key: `${key}` }), Numbers, 0, { followKey })),
        )
      on(2, feed)
      const [following, staying] = [open(true), open()]
      on(3, feed)
      const owners = open().map(({ values }) => values[0])
      expect(new Set(owners)).toEqual(new Set([2, 3]))
      expect(following.map(({ end }) => end)).toEqual(
        owners.map((pid) => (pid === 3 ? 'KEY_MOVED' : 'open')),
      )
      expect(staying.map(({ end }) => end)).toEqual(owners.map(() => 'open'))
    }))

  it('brings a stream with retry back to its owner after a restart', () =>
    cluster((on, world) => {
      for (const pid of [2, 3]) on(pid, feed)
      const { values } = on(1, (node) =>
        rx
          .observe(node, rx.oneOf({ key: 'room' }), Numbers, 0, { followKey: true })
          .pipe(retry({ delay: 10 })),
      )
      const owner = values[0]!
      world.as(owner, (node) => void node.close())
      world.run(500)
      world.restart(owner)
      on(owner, feed, 3_000)
      expect(values).toEqual([owner, 5 - owner, owner])
    }))

  it('needs a key', () =>
    cluster((_, world) => {
      for (const target of [2, rx.oneOf()]) {
        expect(() => rx.observe(world.node(1), target, Numbers, 0, { followKey: true })).toThrow(
          /followKey/,
        )
      }
    }))
})

it('an offer that is replaced during an outage of the bus stays known', () => {
  const server = withBus()
  cluster(
    (on, world) => {
      const settings = new Subject<number>()
      const ask = (node: rx.ClusterNode) => rx.request(node, rx.oneOf(), Work, 0)
      on(2, (node) =>
        settings.pipe(
          startWith(1),
          switchMap((value) => rx.handle(node, Work, () => value, { offer: true })),
        ),
      )
      expect(on(1, ask, 1_500).values).toMatchObject([{ msg: 1 }])
      server.drops = () => true
      world.as(2, () => settings.next(2))
      world.run(1_000)
      server.drops = () => false
      world.run(10_000)
      expect(on(1, ask, 1_500).values).toMatchObject([{ msg: 2 }])
    },
    { limits: { connect: 'lazy', idleMs: 2_000 } },
  )
})

describe('long streams', () => {
  const FAULTS = {
    'fails at once': () => throwError(() => new Error('down')),
    'fails after 600 ms': () => timer(600).pipe(switchMap(() => throwError(() => new Error('down')))),
    'fails after its first value': () => concat(of(1), throwError(() => new Error('down'))),
    'stays silent': () => NEVER,
  }
  const atOnce = () => NEVER.pipe(startWith(1))

  /** Node 1 opens streams at the nodes 2 to 4. Returns a function that tells where the next go. */
  function feeds(on: On, everyMs: number, stayMs: number, feed: (pid: number) => Observable<number>) {
    const reached: number[] = []
    for (const pid of [2, 3, 4]) on(pid, (node) => rx.serve(node, Numbers, () => (reached.push(pid), feed(pid))))
    return (users: number) => {
      for (const _ of upTo(users)) {
        on(1, (node) => rx.observe(node, rx.oneOf(), Numbers, 0).pipe(takeUntil(timer(stayMs))), everyMs)
      }
      return reached.splice(0)
    }
  }
  const at = (pid: number, reached: number[]) => reached.filter((one) => one === pid).length

  describe.each([
    [500, 1_000],
    [500, 3_600_000],
    [50, 3_600_000],
    [3_000, 60_000],
  ])('that open every %i ms and last %i ms', (everyMs, stayMs) => {
    it.each(Object.entries(FAULTS))('avoid a provider that %s, until it recovers', (_, fault) =>
      cluster(
        (on, world) => {
          let isBroken = true
          const open = feeds(on, everyMs, stayMs, (pid) => (pid === 4 && isBroken ? fault() : atOnce()))
          const users = everyMs < 500 ? 400 : 150
          expect(at(4, open(users))).toBeLessThanOrEqual(users / 10)
          isBroken = false
          open(30)
          expect(world.node(1).stats().flow?.providersEjected).toBe(0)
          expect(at(4, open(60))).toBeGreaterThanOrEqual(18)
        },
        { peers: 4 },
      ),
    )
  })

  it.each(['end', 'go on'])('avoid a provider that breaks after ten minutes, while its old streams %s', (old) =>
    cluster(
      (on, world) => {
        const broke = new Subject<void>()
        let isBroken = false
        const feed = () => merge(atOnce(), old === 'end' ? broke.pipe(switchMap(FAULTS['fails at once'])) : NEVER)
        const open = feeds(on, 500, 7_200_000, (pid) => (pid < 4 ? atOnce() : isBroken ? FAULTS['fails at once']() : feed()))
        open(60)
        world.run(600_000)
        isBroken = true
        world.as(4, () => broke.next())
        expect(at(4, open(150))).toBeLessThanOrEqual(15)
      },
      { peers: 4 },
    ),
  )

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

  it('avoid two providers that break together, and again after they have recovered', () =>
    cluster(
      (on, world) => {
        let isBroken = true
        const open = feeds(on, 200, 5_000, (pid) => (pid > 2 && isBroken ? FAULTS['fails at once']() : atOnce()))
        for (const _ of upTo(3)) {
          isBroken = true
          expect(at(2, open(200))).toBeGreaterThanOrEqual(160)
          isBroken = false
          open(60)
          expect(world.node(1).stats().flow?.providersEjected).toBe(0)
        }
      },
      { peers: 4 },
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

  it('reach a provider that has recovered, if the others are full', () =>
    cluster((on, world) => {
      let isBroken = true
      on(2, (node) => rx.serve(node, Numbers, atOnce, { concurrency: 12 }))
      on(3, (node) => rx.serve(node, Numbers, () => (isBroken ? FAULTS['fails at once']() : atOnce())))
      const open = (timeoutMs = 400) => on(1, (node) => rx.observe(node, rx.oneOf(), Numbers, 0, { timeoutMs }), 500)
      upTo(24).forEach(() => open())
      expect(world.node(1).stats().flow?.providersEjected).toBe(1)
      isBroken = false
      world.run(10_000)
      expect([open().values, open().values]).toEqual([[1], [1]])
    }))
})

/** Which provider gets a call: ejection, the list of providers, and keys that move. */
import { NEVER, Subject, merge, of, retry, startWith, switchMap } from 'rxjs'
import { describe, expect, it } from 'vitest'
import * as rx from '../../../../../src/index.ts'
import { Numbers, Work, cluster, upTo } from '../../cluster.ts'
import { withBus } from '../../simulated-bus.ts'
import { FAULTS, at, atOnce, feeds, itAvoidsEachFault } from '../long-streams.ts'

it('the first calls of many nodes go to different providers', { tags: 'slow' }, () =>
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
  describe('that open every 3000 ms and last 60000 ms', { tags: 'slow' }, () => itAvoidsEachFault(3_000, 60_000))

  it.each(['end', 'go on'])('avoid a provider that breaks after ten minutes, while its old streams %s', { tags: 'slow' }, (old) =>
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

  it('avoid two providers that break together, and again after they have recovered', { tags: 'slow' }, () =>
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

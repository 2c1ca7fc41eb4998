/** The rule for a node that returns. The whole matrix is in the slow suite. */
import * as t from 'io-ts'
import { map, of } from 'rxjs'
import { expect, it } from 'vitest'
import * as rx from '../../../../src/index.ts'
import type { World } from '../../../../src/testing.ts'
import { collectWarnings } from '../../../habits/kit.ts'
import { Numbers, type On, Work, cluster, upTo } from '../cluster.ts'
import { runOutage } from './outage.ts'

const Notes = rx.defineTopic({ name: 'notes', value: t.string, retain: 1 })
const work = (node: rx.ClusterNode) => rx.handle(node, Work, () => of(1), { offer: true })

/** Nodes 3 and 4 miss about as many seconds of their links. All have `Work`, and only 3 has `Numbers`. */
function beginSlowRejoin(on: On, world: World, seconds: number) {
  for (const pid of world.pids) on(pid, (node) => rx.retainedMap(node, Notes))
  for (const pid of world.pids) on(pid, work)
  on(3, (node) => rx.serve(node, Numbers, () => of(1)), 1_000)
  world.partition([1, 2], [3, 4])
  world.run(15_000)
  world.as(1, (node) =>
    upTo(5 * seconds).forEach((at) => rx.publishOne(node, Notes, `${at}`, 'x'.repeat(20_000))),
  )
  world.run(1_000)
  world.heal()
  for (const link of ['1>3', '1>4', '2>3', '2>4']) world.inject(`bandwidth 100000 ${link}`)
}

it('two nodes that were cut off together undo no update', async () => {
  const result = await runOutage({ nodes: 4, out: [3, 4] })
  expect(result).toMatchObject({ undone: 0, failed: 0, unoffered: 0 })
  expect(result.delayMs).toBeLessThanOrEqual(500)
})

it('a server does not wait for its only peer, which is busy again and again', { tags: 'slow' }, async () => {
  const result = await runOutage({ nodes: 2, out: [2], isFrozen: true, breaksMs: [20, 40, 30] })
  expect(result).toMatchObject({ undone: 0, failed: 0, unoffered: 0, delayMs: 0 })
})

it("a peer's stall withdraws no offer", () =>
  cluster(
    (on, world) => {
      for (const pid of world.pids) on(pid, (node) => rx.retainedMap(node, Notes))
      on(1, work, 1_000)
      const offers = on(1, (node) => rx.providers(node, Work))
      world.pause(2)
      world.run(15_000)
      world.resume(2)
      world.run(10_000)
      expect(offers.values).toEqual([[1]])
    },
    { peers: 2 },
  ))

it.each([
  ['a stall', 'pause 2', 7_500, 'resume 2'],
  ['an outage', 'partition 1,3|2', 15_000, 'heal'],
])('after %s, the calls of a peer wait only briefly for a frozen bystander', (_, fault, lastsMs, end) =>
  cluster((on, world) => {
    on(1, (node) => rx.retainedMap(node, Notes))
    on(1, work)
    for (const pid of [2, 3]) on(pid, (node) => rx.providers(node, Work), 500)
    world.inject(fault)
    world.run(lastsMs - 1_000)
    world.pause(3)
    world.run(1_000)
    world.inject(end)
    const calls = upTo(30).map(() => on(2, (node) => rx.request(node, rx.oneOf(), Work, 0, { timeoutMs: 2_500 }), 100))
    world.run(3_000)
    expect(calls.flatMap(({ values }) => values)).toHaveLength(30)
  }),
)

it("a returning peer's calls wait for an interim owner that both nodes have reached throughout", () =>
  cluster((on, world) => {
    for (const pid of world.pids) on(pid, (node) => rx.retainedMap(node, Notes))
    on(1, work, 500)
    world.inject('cut 1-2')
    world.run(15_000)
    world.inject('delay 1000ms 3>1')
    world.inject('restore 1-2')
    const offers = on(2, (node) => rx.providers(node, Work), 0).values
    for (let step = 0; step < 1_000 && offers.at(-1)?.length !== 1; step++) world.run(10)
    const { values } = on(2, (node) => rx.request(node, rx.oneOf(), Work, 0), 700)
    expect(values).toEqual([])
    world.run(500)
    expect(values).toHaveLength(1)
  }))

it('the calls of a peer that was silent wait for the writes of another that returns with it', () =>
  cluster((on, world) => {
    const notes = world.as(1, (node) => rx.retainedMap(node, Notes))
    on(1, () => notes)
    on(3, (node) => rx.retainedMap(node, Notes))
    on(1, (node) => rx.handle(node, Work, () => notes.values.size, { offer: true }))
    on(2, (node) => rx.providers(node, Work), 500)
    for (const pid of [2, 3]) world.pause(pid)
    world.run(7_500)
    world.inject('bandwidth 100000 3>1')
    world.resume(3)
    world.as(3, (node) => upTo(10).forEach((at) => rx.publishOne(node, Notes, `${at}`, 'x'.repeat(15_000))))
    world.run(200)
    world.resume(2)
    const { values } = on(2, (node) => rx.request(node, rx.oneOf(), Work, 0), 3_000)
    expect(values.map(({ msg }) => msg)).toEqual([10])
  }))

it('a long fetch hides a service for 5 s, and one that the other side has too for 30 s', { tags: 'slow' }, () => {
  const warnings = collectWarnings()
  cluster(
    (on, world) => {
      beginSlowRejoin(on, world, 45)
      const shared = on(1, (node) => rx.providers(node, Work)).values
      const sole = on(1, (node) => rx.providers(node, Numbers)).values
      const after = (ms: number) => (world.run(ms), `${shared.at(-1)} and ${sole.at(-1)}`)
      expect([4_500, 5_000, 20_000, 5_000].map(after)).toEqual([
        '1,2 and ',
        '1,2 and 3',
        '1,2 and 3',
        '1,2,3,4 and 3',
      ])
    },
    { peers: 4 },
  )
  expect(warnings).toContainEqual(expect.stringMatching(/node 3 has not caught up .* 30000 ms/))
})

it('a long fetch delays no call of the own side by more than half a second', { tags: 'slow' }, () =>
  cluster(
    (on, world) => {
      beginSlowRejoin(on, world, 8)
      const ask = (node: rx.ClusterNode) => rx.observe(node, rx.oneOf(), Numbers, 0)
      const calls = upTo(120).map(() => ({
        startMs: world.nowMs,
        seen: on(4, (node) => ask(node).pipe(map(() => world.nowMs))),
      }))
      const delaysMs = calls.map(({ startMs, seen }) => seen.values[0]! - startMs)
      expect(Math.max(...delaysMs)).toBeGreaterThan(300)
      expect(Math.max(...delaysMs)).toBeLessThan(500)
    },
    { peers: 4 },
  ))

it('a new incarnation sees the offers with the first records', () =>
  cluster((on, world) => {
    for (const pid of world.pids) on(pid, (node) => rx.retainedMap(node, Notes))
    on(1, work, 1_000)
    world.crash(2)
    world.run(15_000)
    world.restart(2)
    expect(on(2, (node) => rx.providers(node, Work), 3_000).values).toEqual([[1]])
  }))

/** Node 1 meets node 3 again, while node 4 of that side is missing. Only 1 has `Numbers`. */
function returnWithoutStraggler(on: On, world: World, own: string, ofPeer: string | undefined, rival = 4, fault = 'pause 4', { writer = 4, quietMs = 15_100 } = {}) {
  const notes = world.as(1, (node) => rx.retainedMap(node, Notes, own))
  on(1, () => notes)
  for (const pid of [2, 4]) on(pid, (node) => rx.retainedMap(node, Notes))
  if (ofPeer !== undefined) on(3, (node) => rx.retainedMap(node, Notes, ofPeer))
  for (const pid of [1, rival]) on(pid, work)
  on(1, (node) => rx.serve(node, Numbers, () => of(notes.values.size)))
  const providers = on(3, (node) => rx.providers(node, Work), 1_000).values
  world.partition([1, 2], [3, 4])
  world.run(15_000)
  world.as(writer, (node) => rx.publishOne(node, Notes, 'a.b', 'new'))
  world.run(quietMs)
  world.inject(`heal; ${fault}`)
  const answers = on(3, (node) => rx.observe(node, rx.oneOf(), Numbers, 0), 2_500).values
  return { answers, providers }
}

it.each([
  ['>', '>', [1]],
  ['a.*', 'a.*', [1]],
  ['a.*', 'a.>', [1]],
  ['a.>', 'a.*', []],
  ['a.*', 'a.c', []],
  ['>', undefined, []],
])('a sole provider that follows %s gives a peer that follows %s the answers %j without a straggler', (own, ofPeer, answers) =>
  cluster((on, world) => expect(returnWithoutStraggler(on, world, own, ofPeer).answers).toEqual(answers), { peers: 4 }),
)

it.each([3, 4])('a service that node %i of the other side has too waits for the straggler', (rival) =>
  cluster(
    (on, world) => {
      const { providers } = returnWithoutStraggler(on, world, '>', '>', rival)
      expect(providers.at(-1)).toEqual([rival])
      world.resume(4)
      world.run(1_000)
      expect(providers.at(-1)).toEqual([1, rival])
    },
    { peers: 4 },
  ),
)

it("once a straggler has answered, the calls of a peer that was served early wait for the straggler's last writes", () =>
  cluster(
    (on, world) => {
      const { providers } = returnWithoutStraggler(on, world, '>', '>')
      world.inject('delay 100ms 4>1; resume 4')
      for (let step = 0; step < 500 && providers.at(-1)?.length !== 2; step++) world.run(5)
      const { values } = on(3, (node) => rx.observe(node, rx.oneOf(), Numbers, 0), 50)
      expect(values).toEqual([])
      world.run(100)
      expect(values).toEqual([1])
    },
    { peers: 4 },
  ))

it.each([
  [{ writer: 1, quietMs: 15_100 }, []],
  [{ writer: 4, quietMs: 100 }, []],
  [{ writer: 3, quietMs: 100 }, [1]],
])('after the write %j, a sole provider has the answers %j before a late link is back', (write, early) =>
  cluster(
    (on, world) => {
      const { answers } = returnWithoutStraggler(on, world, '>', '>', 4, 'cut 1-4; cut 2-4', write)
      expect(answers).toEqual(early)
      world.heal()
      world.run(2_400)
      expect(answers).toEqual([1])
    },
    { peers: 4 },
  ),
)

it('a sole provider waits for a straggler that begins to write, and sees its writes', () =>
  cluster(
    (on, world) => {
      expect(returnWithoutStraggler(on, world, '>', '>', 4, 'cut 1-4; cut 2-4').answers).toEqual([1])
      const sizes = upTo(3).map((at) => {
        world.as(4, (node) => rx.publishOne(node, Notes, `${at}`, 'later'))
        world.run(10)
        return on(3, (node) => rx.observe(node, rx.oneOf(), Numbers, 0)).values
      })
      expect(sizes.flat()).toEqual([])
      world.heal()
      world.run(3_000)
      expect(sizes.flat()).toEqual([4, 4, 4])
    },
    { peers: 4 },
  ))

it('a stream by pid of a service with a rival waits for the straggler', () =>
  cluster(
    (on, world) => {
      const Shared = rx.defineStream({ name: 'shared', request: t.number, value: t.number })
      for (const pid of [1, 4]) on(pid, (node) => rx.serve(node, Shared, () => of(pid)))
      returnWithoutStraggler(on, world, '>', '>')
      const { values } = on(3, (node) => rx.observe(node, 1, Shared, 0), 500)
      expect(values).toEqual([])
      world.run(4_000)
      expect(values).toEqual([1])
    },
    { peers: 4 },
  ))

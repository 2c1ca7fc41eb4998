/** With `maxStallMs`, a topic borrows room for a peer that pauses. Each message here has 1 MiB. */
import { map } from 'rxjs'
import { expect, it } from 'vitest'
import * as rx from '../../../../src/index.ts'
import { flowOf } from '../../../../src/services/flow/flow.ts'
import type { SimulationOptions, World } from '../../../../src/testing.ts'
import { AnyNews, type On, cluster, upTo } from '../cluster.ts'
import { warningsOf } from '../warnings-of.ts'

const BODY = new Uint8Array(2 ** 20)
const topicOf = (name: string) => rx.defineTopic({ name, value: AnyNews.value })

function tools(on: On, world: World) {
  const warnings = warningsOf(world.node(1))
  // A simulation expects losses beside its faults, and would not warn of them.
  flowOf('test', world.node(1)).mesh.environment.expectsDeadLetter = () => false
  on(1, (node) => rx.synced(node))
  function hear(pid: number, name = 'hooks') {
    const heard = { numbers: [] as number[], missed: 0 }
    const missed = ({ count = Infinity }: rx.Missed) => void (heard.missed += count)
    heard.numbers = on(
      pid,
      (node) =>
        rx.listen(node, topicOf(name), '>', { missed }).pipe(map(({ subject }) => +subject)),
      500,
    ).values
    return heard
  }
  function send(count: number, everyMs: number, name = 'hooks') {
    for (const number of upTo(count)) {
      world.as(1, (node) => rx.publishOne(node, topicOf(name), `${number}`, BODY))
      if (everyMs > 0) world.run(everyMs)
    }
  }
  function paused(pids: number[], meanwhile: () => void) {
    for (const pid of pids) world.pause(pid)
    meanwhile()
    for (const pid of pids) world.resume(pid)
    world.run(5_000)
  }
  return { world, warnings, hear, send, paused }
}

function run(
  body: (all: ReturnType<typeof tools>) => void,
  limits: SimulationOptions['limits'] = {},
  peers = 2,
) {
  cluster((on, world) => body(tools(on, world)), {
    peers,
    limits: { maxStallMs: 60_000, ...limits },
  })
}

it.each([100, 1_500])(
  'a pause loses nothing of a message every %i ms, and the loan ends with the backlog',
  (everyMs) =>
    run(({ world, hear, send, paused }) => {
      const heard = hear(2)
      paused([2], () => send(14, everyMs))
      expect(heard).toEqual({ numbers: upTo(14), missed: 0 })
      send(10, 0)
      world.run(1_000)
      expect(heard.missed).toBe(2)
    }),
)

it(
  'a topic takes up to 32 MiB, and the warning names it and its limit',
  { tags: ['slow', 'simulation'] },
  () =>
    run(({ world, hear, send, paused, warnings }) => {
      const heard = hear(2)
      paused([2], () => {
        world.run(15_000)
        send(40, 0)
      })
      expect(heard).toEqual({ numbers: upTo(32), missed: 8 })
      expect(warnings).toEqual([
        expect.stringContaining('topic "hooks", and topicBufBytes is 8388608'),
      ])
    }),
)

it('a backlog may outgrow its limit after the pause that has begun it', () =>
  run(({ world, hear, send }) => {
    const heard = hear(2)
    world.inject('delay 50ms')
    world.pause(2)
    send(7, 200)
    world.resume(2)
    world.run(80)
    send(7, 0)
    world.run(5_000)
    expect([heard.numbers.length, heard.missed]).toEqual([14, 0])
  }))

it('a peer that is merely slow gets no loan', () =>
  run(({ world, hear, send }) => {
    const heard = hear(2)
    world.inject('bandwidth 5000000 1>2')
    send(18, 50)
    world.run(5_000)
    expect(heard.missed).toBeGreaterThan(0)
  }))

it('a peer that falls further behind after its pause loses the loan, so other topics stay timely', () =>
  run(({ world, hear, send }) => {
    const [, beats] = [hear(2), hear(2, 'beats')]
    world.inject('bandwidth 5000000 1>2')
    world.pause(2)
    send(7, 100)
    world.resume(2)
    send(24, 100)
    send(1, 2_500, 'beats')
    expect(beats.numbers).toEqual([0])
  }))

it('a peer that catches up slowly keeps the loan', () =>
  run(({ world, hear, send }) => {
    const heard = hear(2)
    world.inject('bandwidth 5000000 1>2')
    world.pause(2)
    send(16, 300)
    world.resume(2)
    send(12, 300)
    world.run(5_000)
    expect([heard.numbers.length, heard.missed]).toEqual([28, 0])
  }))

it('a second loan is not judged by the backlog of the first', () =>
  run(({ world, hear, send, paused }) => {
    const heard = hear(2)
    paused([2], () => send(4, 200))
    world.inject('bandwidth 5000000 1>2')
    world.pause(2)
    send(16, 200)
    world.resume(2)
    send(4, 300)
    world.run(5_000)
    expect([heard.numbers.length, heard.missed]).toEqual([24, 0])
  }))

it('a retained topic borrows nothing, because it repairs its gaps itself', () =>
  run(({ world }) => {
    const Kept = rx.defineTopic({ name: 'kept', value: AnyNews.value, retain: 1 })
    for (const pid of [1, 2]) world.as(pid, (node) => rx.listen(node, Kept).subscribe())
    const reasons: string[] = []
    world.node(1).deadLetters.subscribe(({ reason }) => reasons.push(reason))
    world.run(2_000)
    world.pause(2)
    for (const _ of upTo(14)) {
      world.as(1, (node) => rx.publishOne(node, Kept, 'a', BODY))
      world.run(200)
    }
    expect(reasons).toEqual(upTo(5).map(() => 'queue-full'))
  }))

it.each([{ maxStallMs: 0 }, { topicBufBytes: 2 ** 23 }, { bufBytes: 2 ** 27 }])(
  'there is none with %j',
  (limits) =>
    run(({ hear, send, paused }) => {
      const heard = hear(2)
      paused([2], () => send(14, 200))
      expect(heard).toEqual({ numbers: upTo(9), missed: 5 })
    }, limits),
)

it(
  'other topics get the borrowed room back when they need it',
  { tags: ['slow', 'simulation'] },
  () =>
    run(({ world, hear, send, paused }) => {
      const borrower = hear(2)
      const others = [...'abcde'].map((name) => hear(2, name))
      paused([2], () => {
        world.run(15_000)
        send(32, 0)
        for (const name of 'abcde') send(8, 0, name)
      })
      expect(borrower).toEqual({ numbers: upTo(8), missed: 24 })
      for (const heard of others) expect(heard).toEqual({ numbers: upTo(8), missed: 0 })
    }),
)

it(
  'each of 12 silent peers keeps its first 8 MiB, and all together keep at most 128',
  { tags: ['slow', 'simulation'] },
  () =>
    run(
      ({ world, hear, send, paused }) => {
        const pids = world.pids.slice(1)
        const all = pids.map((pid) => hear(pid))
        paused(pids, () => {
          world.run(15_000)
          send(40, 0)
        })
        const counts = [...upTo(11).map(() => 8), 32]
        expect(all.toSorted((a, b) => b.missed - a.missed)).toEqual(
          counts.map((count) => ({ numbers: upTo(count), missed: 40 - count })),
        )
      },
      {},
      13,
    ),
)

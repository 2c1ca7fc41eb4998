/** What a node keeps of a retained topic, for how long, and whom it tells. */
import * as t from 'io-ts'
import { NEVER, of } from 'rxjs'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import * as rx from '../../../../src/index.ts'
import { flowOf } from '../../../../src/services/flow/flow.ts'
import { Handover } from '../../../../src/services/flow/retained/closing/handover.ts'
import { KEEPERS } from '../../../../src/services/flow/retained/fetching/fetch.ts'
import { retainedTopicOf } from '../../../../src/services/flow/retained/retained-topics.ts'
import type { SimulationOptions, World } from '../../../../src/testing.ts'
import { type On, cluster, publishAny, upTo } from '../cluster.ts'

const Lines = rx.defineTopic({ name: 'lines', value: t.unknown, retain: 3, retainMs: 60_000 })

function tools(on: On, world: World) {
  const topic = (pid: number) =>
    world.as(pid, (node) => retainedTopicOf('test', node, flowOf('test', node), Lines))
  return {
    on,
    world,
    topic,
    kept: (pid: number) => [...topic(pid).history.subjects()].toSorted(),
    hear: (pid: number, pattern = '>', ms = 100) =>
      on(pid, (node) => rx.listen(node, Lines, pattern), ms),
    say: (pid: number, subjects: string[], value: unknown = 0, options = {}) => {
      world.as(pid, (node) =>
        subjects.forEach((subject) => rx.publishOne(node, Lines, subject, value, options)),
      )
      world.run(100)
    },
    /** Returns a function that tells how often node 1 has announced entries that others may lack. */
    announcements: () => {
      const { values } = on(1, (node) => rx.presence(node, KEEPERS, { key: 'lines' }))
      const all = () => values.flatMap((one) => (one.type === 'state' ? one.entries : one.changes))
      return () => all().findLast(({ pid }) => pid === 1)?.value
    },
  }
}

const retaining = (
  body: (all: ReturnType<typeof tools>) => void,
  options?: Partial<SimulationOptions>,
) => cluster((on, world) => body(tools(on, world)), options)

it('a message has its headers and one id on all nodes, and each listener has its own copy', () =>
  retaining(({ world, topic, hear, say }) => {
    const early = [hear(1), hear(2), hear(2)]
    const sentMs = world.nowMs
    say(1, ['a'], { list: [1] }, { headers: { trace: 'x' } })
    const messages = [...early, hear(3)].flatMap(({ values }) => values)
    const [{ stamp, incarnation }] = topic(1).entriesOf('a') as [never]
    const message = {
      pid: 1,
      incarnation,
      subject: 'a',
      msg: { list: [1] },
      headers: { trace: 'x' },
      id: `${stamp}-1`,
    }
    expect(messages).toMatchObject(
      [false, false, false, true].map((replayed) => ({ ...message, replayed })),
    )
    expect(new Set(messages.flatMap(({ msg, headers }) => [msg, headers])).size).toBe(8)
    say(1, ['a', 'a'])
    const [first, second, third] = topic(1).entriesOf('a')
    expect([second?.previous, third?.previous, third?.stamp]).toEqual([
      stamp,
      second?.stamp,
      second!.stamp + 1,
    ])
    expect([(second!.stamp - first!.stamp) / 1_000]).toEqual([
      expect.closeTo(world.nowMs - 100 - sentMs, 2),
    ])
  }))

it('a listener that has left gets nothing, and the others of its pattern go on', () =>
  retaining(({ hear, say }) => {
    const [staying, leaving] = [hear(2), hear(2)]
    leaving.subscription?.unsubscribe()
    say(1, ['a'])
    expect([staying.values.length, leaving.values.length]).toEqual([1, 0])
    staying.subscription?.unsubscribe()
    say(1, ['a'])
    expect(hear(2).values).toHaveLength(2)
  }))

describe('a subject', () => {
  it('that nobody follows is forgotten at the second sweep, 10 s after the first', () =>
    retaining(
      ({ world, kept, hear, say }) => {
        say(1, ['a', 'b', 'c'])
        hear(2, 'a', 0)
        const all = hear(2, '>')
        all.subscription?.unsubscribe()
        world.run(19_000)
        expect(kept(2)).toEqual(['a', 'b', 'c'])
        hear(2, 'b', 2_000)
        expect([kept(1), kept(2)]).toEqual([
          ['a', 'b', 'c'],
          ['a', 'b'],
        ])
      },
      { peers: 2 },
    ))

  it('that has expired is forgotten, and its next message has no predecessor', () =>
    retaining(
      ({ world, topic, kept, say }) => {
        say(1, ['a'])
        world.run(70_000)
        expect(kept(1)).toEqual([])
        say(1, ['a'])
        expect(topic(1).entriesOf('a')).toMatchObject([{ previous: 0 }])
      },
      { peers: 1 },
    ))
})

describe('a topic', () => {
  const entries = (world: World) => world.node(1).stats().flow?.presences

  it.each([
    ['a listener', (node: rx.ClusterNode) => rx.listen(node, Lines)],
    ['a map', (node: rx.ClusterNode) => rx.retainedMap(node, Lines)],
    ['a publish', (node: rx.ClusterNode) => NEVER.pipe(rx.publish(node, Lines, 'a'))],
  ])('is released 20 s after %s has left, and leaves nothing', (_, use) =>
    retaining(({ on, world }) => {
      const flow = flowOf('test', world.node(1))
      const { subscription } = on(2, use as never, 60_000)
      const own = on(1, use as never, 60_000)
      for (const one of [subscription, own.subscription]) one?.unsubscribe()
      world.run(19_900)
      expect(entries(world)).toBe(2)
      world.run(200)
      expect([entries(world), flow.listeners.taps.size, flow.publishers.dropTaps.size]).toEqual([0, 0, 0])
    }),
  )

  it('says that it needs a presence entry if none is left', () =>
    retaining(
      ({ on }) => {
        const maps = upTo(3).map((at) => on(1, (node) => rx.retainedMap(node, { ...Lines, name: `${at}` })))
        expect(maps[2]?.error?.message).toContain('prefer one topic with many subjects')
      },
      { limits: { maxDirectoryEntries: 2 } },
    ))

  it('stays while it has a message, and works again after its release', () =>
    retaining(({ on, world, hear }) => {
      const publishing = of(1).pipe(rx.publish(world.node(1), Lines, 'a'))
      on(1, () => publishing, 79_000)
      expect(entries(world)).toBe(1)
      world.run(2_000)
      expect(entries(world)).toBe(0)
      const early = hear(2)
      on(1, () => publishing)
      expect([early, hear(3)].map(({ values }) => values.length)).toEqual([1, 1])
    }))
})

it('a publisher follows its subjects, and all once it has more than 256', () =>
  retaining(
    ({ world, topic, say }) => {
      const known = () => ['s0', 'other'].map((subject) => topic(1).entriesOf(subject).length)
      say(
        1,
        upTo(256).map((index) => `s${index}`),
      )
      say(1, ['s1'])
      say(2, ['s0', 'other'])
      expect(known()).toEqual([2, 0])
      say(1, ['one-more'])
      say(2, ['s0'])
      expect(known()).toEqual([3, 1])
      expect(flowOf('test', world.node(1)).directory.own.size).toBeLessThan(10)
    },
    { peers: 2 },
  ))

it('a message that cannot be encoded, or fetched later, is a dead letter and is not kept', () =>
  retaining(
    ({ on, world, kept, say }) => {
      const letters = on(1, (node) => node.deadLetters)
      world.as(1, (node) => publishAny(node, Lines, 'set', new Set()))
      world.as(1, (node) => publishAny(node, Lines, 'large', new Uint8Array(4_000)))
      say(1, ['small'], new Uint8Array(3_950))
      expect(letters.values).toMatchObject([
        { reason: 'not-encodable' },
        { reason: 'too-large', detail: expect.stringContaining('after 96 bytes for retaining it') },
      ])
      expect(kept(1)).toEqual(['small'])
    },
    { peers: 1, limits: { maxMessageBytes: 4_096 } },
  ))

it('a node knows the other keepers, and announces once, after 500 ms, that some have left without a farewell', () =>
  retaining(({ world, topic, hear, say, announcements }) => {
    // Without partners, a node neither sends a farewell nor waits for one.
    const partnerOf = vi.spyOn(Handover.prototype, 'partnerOf').mockReturnValue(undefined)
    onTestFinished(() => partnerOf.mockRestore())
    for (const pid of [1, 2, 3]) hear(pid)
    const announced = announcements()
    say(2, ['a'])
    world.run(1_000)
    expect([[...topic(1).keepers.keys()], announced()]).toEqual([[2, 3], 0])
    for (const pid of [2, 3]) world.as(pid, (node) => void node.close())
    world.run(450)
    expect([topic(1).keepers.size, announced()]).toEqual([0, 0])
    world.run(1_000)
    expect(announced()).toBe(1)
    world.restart(2)
    hear(2, '>', 2_000)
    world.as(2, (node) => void node.close())
    world.run(1_000)
    expect(announced()).toBe(2)
  }))

it('a message that has reached only one node before its publisher crashed reaches the other', () =>
  retaining(({ world, hear, say }) => {
    const [one, two] = [hear(1), hear(2)]
    say(3, ['a'], 1)
    world.inject('cut 3>2')
    say(3, ['a'], 2)
    world.crash(3)
    expect([one.values.length, two.values.length]).toEqual([2, 1])
    world.run(20_000)
    expect(two.values).toMatchObject([
      { msg: 1, replayed: false },
      { msg: 2, replayed: true },
    ])
  }))

it.each([{ retain: 4 }, { retainMs: 1 }, { retainBytes: 9_999 }])(
  'a second definition with %j is refused',
  (other) =>
    retaining(
      ({ world, topic }) => {
        topic(1)
        expect(() => rx.publishOne(world.node(1), { ...Lines, ...other }, 'a', 0)).toThrow(
          'already retains topic "lines" with retain 3, retainBytes 33554432 and retainMs 60000',
        )
      },
      { peers: 1 },
    ),
)

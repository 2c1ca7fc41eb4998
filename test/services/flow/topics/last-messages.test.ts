/** What a closing publisher hands to a listener that has asked it to hold back, and what it reports. */
import { describe, expect, it } from 'vitest'
import { type TopicDefinition, defineTopic, listen, publishOne } from '../../../../src/index.ts'
import { MESSAGE } from '../../../../src/services/flow/association/packet.ts'
import { flowOf } from '../../../../src/services/flow/flow.ts'
import { AnyNews, cluster, upTo } from '../cluster.ts'
import { withBus } from '../simulated-bus.ts'
import { warningsOf } from '../warnings-of.ts'

const Retained = defineTopic({ name: 'news', value: Array.isArray, retain: 1 })
const DISCARDED =
  'node 1 has run out of time to close, and may lose messages (up to 10 of topic "news" for node 2): ' +
  'raise closeTimeoutMs'

function closeWhileHeld({
  count = 10,
  bytes = 1,
  isFirm = false,
  handlesDead = false,
  leaves = false,
  published = AnyNews as TopicDefinition,
  listened = AnyNews as TopicDefinition,
}) {
  let result!: { heard: number; dead: number | undefined; warnings: string[] }
  cluster((on, world) => {
    const warnings = warningsOf(world.node(1))
    const heard = on(2, (node) => listen(node, listened))
    const dead = handlesDead ? on(1, (node) => node.deadLetters) : undefined
    world.as(1, (node) => publishOne(node, published, 'a', []))
    world.run(100)
    const { association } = flowOf('test', world.node(2)).mesh.peers.get(1)!
    world.as(2, () => association!.send([MESSAGE.hold, true, isFirm]))
    world.run(100)
    world.as(1, (node) => {
      for (let n = 0; n < count; n++) publishOne(node, published, 'a', ['x'.repeat(bytes)])
      void node.close()
    })
    if (leaves) world.as(2, () => heard.subscription!.unsubscribe())
    world.run(5_500)
    result = { heard: heard.values.length - 1, dead: dead?.values.length, warnings }
  })
  return result
}

it('a close ignores the hold', () => {
  expect(closeWhileHeld({})).toMatchObject({ heard: 10, warnings: [] })
})

it('a close obeys the hold if the backlog would count over 8 MiB', { tags: 'slow' }, () => {
  expect(closeWhileHeld({ count: 8_000, bytes: 950 }).heard).toBe(8_000)
  expect(closeWhileHeld({ count: 8_000, bytes: 1_000 }).heard).toBe(0)
})

it('a close obeys a firm hold, and names what it waits for and what it discards', () => {
  expect(closeWhileHeld({ isFirm: true }).warnings).toEqual([
    expect.stringMatching(/for its messages to leave \(10 of topic "news" for node 2\)$/),
    DISCARDED,
  ])
})

it('a program that handles its dead letters gets those instead of the warning', () => {
  const { dead, warnings } = closeWhileHeld({ isFirm: true, handlesDead: true })
  expect([dead, warnings.slice(1)]).toEqual([10, []])
})

it('a listener that has left causes no warning of a loss', () => {
  expect(closeWhileHeld({ isFirm: true, leaves: true }).warnings).not.toContain(DISCARDED)
})

it('a retained topic gets one warning, whether or not its listener retains it', () => {
  const warningsFor = (listened: TopicDefinition) =>
    closeWhileHeld({ isFirm: true, published: Retained, listened }).warnings.slice(1)
  expect(warningsFor(AnyNews)).toEqual([DISCARDED])
  expect(warningsFor(Retained)).toEqual([expect.stringContaining('lacks up to 10 of its retained')])
})

it(
  'scripts with one pid never block the thread of a listener',
  { tags: 'slow' },
  () => {
    cluster(
      (on, world) => {
        const heard = on(2, (node) => listen(node, AnyNews))
        const { slicer } = flowOf('test', world.node(2)).mesh
        // The listener gets no time, so only a full backlog would deliver.
        Object.assign(slicer, {
          begin: () => false,
          defer: (job: () => void) => world.at(world.nowMs + 50, () => world.as(2, job)),
        })
        const warnings = [1, 2, 3, 4, 5].map(() => {
          const own = warningsOf(world.node(1))
          world.as(1, (node) => {
            for (let n = 0; n < 70; n++) publishOne(node, AnyNews, 'a', new Uint8Array(100_000))
            void node.close()
          })
          world.run(6_000)
          world.restart(1)
          world.awaitLinks()
          return own.some((text) => text.includes('may lose'))
        })
        expect([heard.values.length, warnings]).toEqual([0, upTo(5).map((at) => at >= 3)])
        for (const name of ['begin', 'defer']) Reflect.deleteProperty(slicer, name)
        world.run(100)
      },
      { peers: 2 },
    )
  },
)

it.each([100, 1_000])('a close on a slow link reports all that is lost of %i messages', (count) => {
  const run = (handlesDead: boolean) => {
    let result!: { heard: number; dead: number | undefined; warnings: string[] }
    cluster(
      (on, world) => {
        const warnings = warningsOf(world.node(1))
        const heard = on(2, (node) => listen(node, AnyNews))
        const dead = handlesDead ? on(1, (node) => node.deadLetters) : undefined
        world.inject('bandwidth 80000 1>2')
        world.as(1, (node) => {
          for (let n = 0; n < count; n++) publishOne(node, AnyNews, 'a', 'x'.repeat(1_000))
          void node.close()
        })
        world.run(1_001)
        result = { heard: heard.values.length, dead: dead?.values.length, warnings }
      },
      { limits: { closeTimeoutMs: 1_000 } },
    )
    return result
  }
  const { heard, warnings } = run(false)
  expect(warnings).toEqual([DISCARDED.replace('10', `${count - heard}`)])
  expect(run(true)).toEqual({ heard, dead: count - heard, warnings: [] })
})

/** Node 2 listens, and stalls for longer than node 1 takes to publish and close. */
function closeBesideStall({ count = 5, stalledMs = 0, closeTimeoutMs = 7_000 }) {
  let discards!: string[]
  cluster(
    (on, world) => {
      const warnings = warningsOf(world.node(1))
      on(2, (node) => listen(node, AnyNews))
      world.as(1, (node) => publishOne(node, AnyNews, 'a', []))
      world.run(500)
      world.inject('pause 2')
      world.run(stalledMs)
      world.as(1, (node) => {
        for (let n = 0; n < count; n++) publishOne(node, AnyNews, 'a', ['x'.repeat(1_000)])
        void node.close()
      })
      world.run(closeTimeoutMs + 100)
      discards = warnings.filter((text) => !text.includes('will wait'))
      world.inject('resume 2')
    },
    { limits: { closeTimeoutMs }, strict: false },
  )
  return discards
}

describe('a listener that falls silent during a close', () => {
  it('causes a warning of the messages in flight', () => {
    expect(closeBesideStall({})).toEqual([DISCARDED.replace('10', '5')])
  })

  it('causes a warning of the queued messages, for which more time would not help', () => {
    expect(closeBesideStall({ count: 500 })).toEqual([
      'node 1 is closing while a listener has fallen silent, and may lose messages ' +
        '(up to 500 of topic "news" for node 2): check that node, and publish them again',
    ])
  })

  it('causes none if it was unreachable before', () => {
    expect(closeBesideStall({ count: 500, stalledMs: 6_500, closeTimeoutMs: 500 })).toEqual([])
  })
})

it('a retained topic gets one warning if some messages were dropped, and others are in flight', () => {
  cluster(
    (on, world) => {
      const warnings = warningsOf(world.node(1))
      on(2, (node) => listen(node, Retained))
      world.as(1, (node) => publishOne(node, Retained, 'a', []))
      world.run(2_000)
      world.inject('bandwidth 100000 1>2')
      world.as(1, (node) => {
        for (let n = 0; n < 40; n++) publishOne(node, Retained, `s${n}`, ['x'.repeat(8_000)])
        void node.close()
      })
      world.run(600)
      expect(warnings.filter((text) => text.includes('closeTimeoutMs'))).toEqual([
        expect.stringContaining('lacks up to'),
      ])
    },
    { limits: { topicBufBytes: 100_000, closeTimeoutMs: 500 }, strict: false },
  )
})

it.each(['mesh', 'bus'])(
  'on a %s, a close names the first messages that it still keeps',
  (kind) => {
    if (kind === 'bus') withBus({ hasRoster: true })
    cluster(
      (on, world) => {
        const warnings = warningsOf(world.node(1))
        on(2, (node) => listen(node, AnyNews), 3_500)
        on(1, (node) => node.deadLetters)
        world.inject('pause 2')
        world.as(1, (node) => {
          for (let n = 0; n < 10; n++) publishOne(node, AnyNews, 'a', n)
          void node.close()
        })
        world.run(2_000)
        expect(warnings).toEqual([
          expect.stringContaining('(10 of topic "news" for listeners that it has yet to find)'),
          DISCARDED.replace('node 2', 'listeners that it has yet to find'),
        ])
        world.inject('resume 2')
      },
      { limits: { closeTimeoutMs: 1_500 }, strict: false },
    )
  },
)

it.each([true, false])(
  'a lookup on a bus that knows of no listener causes no warning, with a roster: %s',
  (hasRoster) => {
    withBus({ hasRoster })
    cluster(
      (_, world) => {
        world.run(3_500)
        const warnings = warningsOf(world.node(1))
        world.as(1, (node) => {
          publishOne(node, AnyNews, 'a', 1)
          void node.close()
        })
        world.run(500)
        expect(warnings).toEqual([])
      },
      { limits: { closeTimeoutMs: 100 }, strict: false },
    )
  },
)

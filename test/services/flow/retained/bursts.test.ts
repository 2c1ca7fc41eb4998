/** A fetch passes the backlog of a retained topic, and must take nothing from its listeners. */
import { describe, expect, it, vi } from 'vitest'
import * as rx from '../../../../src/index.ts'
import { flowOf } from '../../../../src/services/flow/flow.ts'
import * as testing from '../../../../src/testing.ts'
import { burstOf, recordBurst } from '../../../compatibility/fixtures/bursts.js'
import { type On, cluster, upTo } from '../cluster.ts'

const Lines = rx.defineTopic({ name: 'lines', value: Array.isArray, retain: 1 })
const Rows = rx.defineTopic({ name: 'rows', value: Array.isArray })
const PADDING = 'x'.repeat(10_000)
const ALL = upTo(100).join(' ')

function toolsOf(on: On, world: testing.World) {
  return {
    on,
    world,
    /** Returns a function that describes what was heard. A replayed number is in parentheses. */
    listen(pid: number, pattern = 'line.*', ms = 50) {
      const heard: string[] = []
      world.as(pid, (node) =>
        rx
          .listen(node, Lines, pattern, { missed: () => heard.push('missed') })
          .subscribe(({ msg, replayed }) => heard.push(replayed ? `(${msg[0]})` : `${msg[0]}`)),
      )
      if (ms > 0) world.run(ms)
      return () => heard.join(' ')
    },
    publish(numbers = upTo(100), { pid = 1, topic = Lines, subject = 'line.a' } = {}) {
      for (const number of numbers)
        world.as(pid, (node) => rx.publishOne(node, topic, subject, [number, PADDING]))
    },
  }
}

/** A burst of node 1 reaches node 3 at once, and takes node 2 four seconds. */
function withSlowLink(body: (tools: ReturnType<typeof toolsOf>) => void) {
  cluster(
    (on, world) => {
      world.inject('bandwidth 250000 1>2')
      body(toolsOf(on, world))
    },
    { strict: false },
  )
}

describe('a running listener', () => {
  it.each([false, true])('gets a whole first burst live, if its publisher closes: %s', (closes) => {
    withSlowLink(({ world, listen, publish }) => {
      const [slow, quick] = [listen(2), listen(3)]
      publish()
      if (closes) world.as(1, (node) => void node.close())
      world.run(6_000)
      expect([slow(), quick()]).toEqual([ALL, ALL])
    })
  })

  it("gets the messages that wait behind another topic's backlog", () => {
    withSlowLink(({ on, world, listen, publish }) => {
      const heard = listen(2)
      on(2, (node) => rx.listen(node, Rows))
      publish(upTo(100), { topic: Rows })
      publish([1, 2, 3])
      world.run(6_000)
      expect(heard()).toBe('1 2 3')
    })
  })

  it('holds up neither a map nor whenShared', () => {
    withSlowLink(({ on, world, listen, publish }) => {
      const heard = listen(2)
      const updates = on(2, (node) => rx.retainedMap(node, Lines, 'line.*'))
      publish()
      const shared = on(1, (node) => rx.whenShared(node, Lines, 'line.a'), 2_500)
      expect(shared.values).toEqual([true])
      expect(updates.values.at(-1)?.values.get('line.a')?.[0]).toBe(99)
      expect(heard()).not.toContain('99')
      updates.values.length = 0
      world.run(3_000)
      expect(updates.values).toEqual([])
    })
  })

  it('ends on the last value if the publisher crashes in the burst', () => {
    withSlowLink(({ world, listen, publish }) => {
      const heard = listen(2)
      publish()
      world.run(1_500)
      world.crash(1)
      world.run(6_000)
      expect(heard()).toMatch(/^0 1 2 .* missed \(99\)$/)
    })
  })
})

describe('a listener that opens during a backlog', () => {
  it.each([
    ['line.*', 1],
    ['line.a', 1],
    ['>', 1_500],
  ])('on %s gets the last value within %i ms, and never an earlier one', (pattern, ms) => {
    withSlowLink(({ world, listen, publish }) => {
      const running = listen(2)
      publish()
      world.run(1_500)
      const late = listen(2, pattern, ms)
      expect([late(), running().includes('99')]).toEqual(['(99)', false])
      publish([100])
      world.run(6_000)
      expect([late(), running()]).toEqual(['(99) 100', `${ALL} 100`])
    })
  })

  it('gets the value that a map with a wider pattern has fetched', () => {
    withSlowLink(({ on, world, listen, publish }) => {
      const running = listen(2)
      publish([-1])
      world.run(1_000)
      publish()
      world.run(100)
      on(2, (node) => rx.retainedMap(node, Lines), 2_000)
      const late = listen(2, 'line.*', 1)
      expect([late(), running().includes('99')]).toEqual(['(99)', false])
      world.run(5_000)
      expect([late(), running()]).toEqual(['(99)', `-1 ${ALL}`])
    })
  })

  it.each([1, 3, 5, 7, 9])(
    'never steps back if it opens %i ms into a burst that a narrower pattern fetches',
    (ms) => {
      cluster(
        (on, world) => {
          const { listen, publish } = toolsOf(on, world)
          publish([-1], { pid: 2, subject: 'line.b' })
          world.run(350)
          for (const number of upTo(100)) publish([number], { subject: `line.${'ab'[number % 2]}` })
          world.run(ms)
          const heard = listen(2, '>', 3_000)().match(/-?\d+/g)?.map(Number) ?? []
          expect(heard).toEqual(heard.toSorted((one, other) => one - other))
          expect(heard.slice(-2)).toEqual([98, 99])
        },
        { strict: false },
      )
    },
  )

  it("gets no second publisher's write that is older than its replay", () => {
    withSlowLink(({ world, listen, publish }) => {
      listen(2)
      publish([-1], { pid: 3 })
      world.run(500)
      world.inject('delay 2000ms 3>2')
      publish([-2], { pid: 3 })
      world.run(1)
      publish(upTo(100), { subject: 'line.b' })
      publish([100])
      world.run(1_500)
      const late = listen(2, 'line.a', 6_000)
      expect(late()).toBe('(100)')
    })
  })

  it('gets a value that was published before its pattern was known', () => {
    withSlowLink(({ world, listen, publish }) => {
      listen(2, 'line.a')
      publish([-1])
      world.run(1_000)
      world.inject('delay 20ms 2>1')
      const heard = listen(2, 'line.*', 5)
      publish()
      publish([100], { subject: 'line.b' })
      world.run(7_000)
      expect(heard()).toMatch(/99 \(100\)$/)
    })
  })
})

it('the backlog brings no value back to a map after a later one has expired', () => {
  const topic = rx.defineTopic({ name: 'lines', value: Array.isArray, retain: 1, retainMs: 2_000 })
  withSlowLink(({ on, world, publish }) => {
    const missed = () => expect.unreachable()
    const heard = on(2, (node) => rx.listen(node, topic, '>', { missed }))
    const updates = on(2, (node) => rx.retainedMap(node, topic))
    publish(upTo(100), { topic })
    world.run(8_000)
    const changes = updates.values.flatMap(({ changes }) => changes)
    const values = changes.map((change) =>
      change.type === 'set' ? change.value[0] : change.reason,
    )
    expect(values.slice(values.indexOf(99))).toEqual([99, 'expired'])
    expect(heard.values).toHaveLength(100)
  })
})

/** Node 3 cannot reach node 1, and gets that node's first and last write from node 2. */
function withCutScript(topic: typeof Lines, body: (tools: ReturnType<typeof toolsOf>) => void) {
  cluster(
    (on, world) => {
      const tools = toolsOf(on, world)
      on(2, (node) => rx.listen(node, topic))
      world.at(2_000, () => world.inject('cut 1-3'))
      world.at(2_100, () => {
        tools.publish([1], { topic })
        world.as(1, (node) => void node.close())
      })
      body(tools)
    },
    { peers: 4, strict: false, limits: { closeTimeoutMs: 1_000 } },
  )
}

describe('a publisher that is cut off before it is known', () => {
  it('holds up no fetch from another node', () => {
    withCutScript(Lines, ({ on, world, listen, publish }) => {
      const heard = listen(3)
      const updates = on(3, (node) => rx.retainedMap(node, Lines), 5_000)
      publish([2], { pid: 4, subject: 'line.b' })
      world.run(50)
      expect(updates.values.at(-1)?.waitingFor).not.toContain(4)
      world.run(5_000)
      expect(heard()).toBe('2 (1)')
    })
  })

  it('causes a missed if its write expires while listeners wait for it', () => {
    const topic = rx.defineTopic({
      name: 'lines',
      value: Array.isArray,
      retain: 1,
      retainMs: 3_000,
    })
    withCutScript(topic, ({ on }) => {
      const gaps: unknown[] = []
      const missed = (gap: unknown) => void gaps.push(gap)
      const heard = on(3, (node) => rx.listen(node, topic, '>', { missed }), 10_000)
      expect([heard.values, gaps]).toEqual([[], [{ pid: 1, reason: 'lost' }]])
    })
  })
})

it("a fetch round reads a node's backlog once, however many scripts have had its pid", () => {
  cluster((on, world) => {
    const { listen, publish } = toolsOf(on, world)
    listen(2)
    for (const script of upTo(5)) {
      publish([script], { subject: `line.${script}` })
      world.as(1, (node) => void node.close())
      world.run(500)
      world.restart(1)
      world.awaitLinks()
    }
    const reads = vi.spyOn(flowOf('test', world.node(2)).listeners, 'waitingFrom')
    expect(listen(2, '>')()).toBe('(0) (1) (2) (3) (4)')
    expect(reads.mock.calls).toEqual([[1]])
  })
})

it('a publisher whose close times out holds up no map that has opened meanwhile', () => {
  cluster(
    (on, world) => {
      const { publish } = toolsOf(on, world)
      const topic = rx.defineTopic({ name: 'lines', value: Array.isArray, retain: 100 })
      world.inject('bandwidth 150000 1>2')
      const early = on(2, (node) => rx.retainedMap(node, topic), 1_000)
      for (const n of upTo(100)) publish([n], { topic, subject: `line.${n}` })
      world.run(300)
      world.as(1, (node) => void node.close())
      world.run(1_700)
      const late = on(3, (node) => rx.retainedMap(node, topic), 1_500)
      // Node 3 learns late that node 1 has gone.
      world.inject('bandwidth 2000 1>3')
      world.run(3_000)
      const [one, other] = [early, late].map(({ values }) => values.at(-1)!)
      expect([other!.complete, other!.values.size]).toEqual([true, one!.values.size])
    },
    { strict: false },
  )
})

it('a lone node misses none of its own messages', () => {
  cluster(
    (on, world) => {
      const { listen, publish } = toolsOf(on, world)
      publish([1])
      const heard = listen(1, '>', 0)
      publish([2])
      world.run(100)
      expect(heard()).toBe('2')
    },
    { peers: 1 },
  )
})

it("a publisher's recording replays alike, although less is queued in the replay", () => {
  const recording = rx.parseRecording(recordBurst(rx, testing, 'bandwidth 800000 1>2'))
  expect(testing.replayRecording(recording, burstOf(rx)).same).toBe(true)
})

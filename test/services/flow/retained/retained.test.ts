/** Topics with `retain`, and the small functions beside `publish` and `presence`. */
import fc from 'fast-check'
import * as t from 'io-ts'
import { BehaviorSubject, defer, map, merge, of } from 'rxjs'
import { describe, expect, it } from 'vitest'
import * as rx from '../../../../src/index.ts'
import { A_SUBJECT } from '../../../../src/services/flow/topics/subjects.ts'
import type { World } from '../../../../src/testing.ts'
import { allowWarnings } from '../../../support/warnings.ts'
import { Online, type On, cluster, upTo } from '../cluster.ts'
import { withBus } from '../simulated-bus.ts'

const topic = (options: object) => rx.defineTopic({ name: 'lines', value: t.unknown, ...options })
const Three = topic({ retain: 3 })
const Last = topic({ retain: 1 })

function tools(on: On, world: World, definition: rx.TopicDefinition<typeof t.unknown>) {
  return {
    say: (pid: number, subject: string, ...values: unknown[]) => {
      world.as(pid, (node) => values.forEach((value) => rx.publishOne(node, definition, subject, value)))
      world.run(50)
    },
    /** A replayed value is in parentheses. */
    hear: (pid: number, pattern = '>', options: rx.ListenOptions = {}) =>
      on(pid, (node) => rx.listen(node, definition, pattern, options).pipe(map(({ msg, replayed }) => (replayed ? `(${msg})` : `${msg}`))), 600).values,
  }
}

describe.each(['all to all', 'on a bus', 'on a bus with a roster'])('%s', (kind) => {
  const options = () => {
    if (kind !== 'all to all') withBus({ hasRoster: kind.endsWith('roster') })
    return kind === 'on a bus' ? { limits: { connect: 'lazy' } as const } : {}
  }

  it('a late listener gets the last messages of its subjects in order, then ready, then the live ones', () =>
    cluster((on, world) => {
      const { say, hear } = tools(on, world, Three)
      say(1, 'a.x', 1, 2, 3)
      say(1, 'a.y', 4)
      say(1, 'b', 5)
      say(1, 'a.x', 6)
      world.run(500)
      let isReady = false
      const heard = hear(2, 'a.*', { ready: () => (isReady = true) })
      expect([heard, isReady]).toEqual([['(2)', '(3)', '(4)', '(6)'], true])
      say(1, 'a.x', 7)
      expect(heard.slice(4)).toEqual(['7'])
      expect(hear(1, 'a.x')).toEqual(['(3)', '(6)', '(7)'])
    }, options()))

  it('history outlives its publisher, and a rolling restart of all nodes', () =>
    cluster((on, world) => {
      const { say, hear } = tools(on, world, Three)
      for (const pid of world.pids) hear(pid)
      say(1, 'a', 1, 2)
      world.run(500)
      for (const pid of world.pids) {
        world.crash(pid)
        world.restart(pid)
        world.run(1_000)
        const heard = hear(pid)
        world.run(1_000)
        expect(heard).toEqual(['(1)', '(2)'])
      }
    }, options()))
})

it.each([
  ['a.*.b', ['(1)', '(2)']],
  ['*.x.b', ['(1)', '(4)']],
  ['a.>', ['(1)', '(2)', '(3)']],
  ['a.x.b', ['(1)']],
])('a late listener to %s gets %j', (pattern, expected) =>
  cluster((on, world) => {
    const { say, hear } = tools(on, world, Three)
    for (const [at, subject] of ['a.x.b', 'a.y.b', 'a.x.c', 'c.x.b'].entries()) say(1, subject, at + 1)
    expect([hear(1, pattern), hear(2, pattern)]).toEqual([expected, expected])
  }),
)

it('with retain: 1, a value that arrives after its tombstone stays cleared', () =>
  cluster((on, world) => {
    const { say, hear } = tools(on, world, Last)
    const [, near, far] = world.pids.map((pid) => hear(pid))
    world.inject('cut 1>3')
    say(1, 'a', 1)
    world.as(2, (node) => rx.clearRetained(node, Last, 'a'))
    world.run(200)
    world.heal()
    world.run(3_000)
    say(1, 'b', 2)
    expect([near, far]).toEqual([['1', '2'], ['2']])
  }))

it('a listener that joins a running publisher gets each message once, without a gap', () =>
  cluster((on, world) => {
    const Many = topic({ retain: 10 })
    const heard: unknown[][] = []
    for (const pid of world.pids) on(pid, (node) => rx.listen(node, Many, 'other'))
    for (const value of upTo(60)) {
      world.as(1, (node) => rx.publishOne(node, Many, 'a', value))
      if (value % 3 === 0) heard.push(on(1 + (heard.length % 3), (node) => rx.listen(node, Many, 'a').pipe(map(({ msg }) => msg)), 0).values)
      world.run(1)
    }
    world.run(100)
    for (const [index, values] of heard.entries()) {
      expect(values).toEqual(upTo(60).slice(60 - values.length))
      expect(values[0]).toBeLessThanOrEqual(3 * index)
    }
  }))

it('after a partition, listeners catch up, and all end on the same last value', () =>
  cluster((on, world) => {
    const { say, hear } = tools(on, world, Last)
    const heard = world.pids.map((pid) => hear(pid))
    world.partition([1], [2, 3])
    world.run(70_000)
    say(1, 'a', 'left')
    say(2, 'a', 'right')
    world.heal()
    world.run(20_000)
    expect(heard).toEqual([['left', '(right)'], ['right'], ['right']])
  }))

it('a node that has many messages already fetches those of all other subjects', () =>
  cluster((on, world) => {
    const { say, hear } = tools(on, world, Last)
    for (const index of upTo(40)) say(1 + (index % 2), `${index}.room`, index)
    expect(hear(1)).toEqual(upTo(40).map((index) => `(${index})`))
  }))

it('a publisher that is reached only after the listener is ready supplies its history', () =>
  cluster((on, world) => {
    const { say, hear } = tools(on, world, Three)
    world.partition([1], [2, 3])
    world.run(10_000)
    say(1, 'a', 1, 2)
    const heard = hear(2)
    world.run(15_000)
    world.heal()
    world.run(10_000)
    say(1, 'a', 3)
    expect(heard).toEqual(['(1)', '(2)', '3'])
  }))

it('an answer is later than its question, although its clock is behind', () =>
  cluster((on, world) => {
    const { say, hear } = tools(on, world, Last)
    world.inject('skew 1 x1 +3600000ms')
    hear(2)
    say(1, 'a', 'question')
    say(2, 'a', 'answer')
    expect([hear(1), hear(3)]).toEqual([['(answer)'], ['(answer)']])
  }))

it('a listener catches up with what a full queue has dropped', () =>
  cluster(
    (on, world) => {
      const { say, hear } = tools(on, world, Three)
      const gaps: string[] = []
      const heard = hear(2, '>', { missed: ({ reason }) => gaps.push(reason) })
      say(1, 'a', 'first')
      say(1, 'a', ...upTo(20).map((value) => `${value}`.padEnd(1_000)))
      world.run(1_000)
      expect(heard.slice(-3).map((text) => text.replace(/\W/g, ''))).toEqual(['17', '18', '19'])
      expect(gaps[0]).toBe('dropped')
    },
    { limits: { topicBufBytes: 4_096 } },
  ))

it('a tombstone reaches a node that was cut off, and does not bring its messages back', () =>
  cluster((on, world) => {
    const { say, hear } = tools(on, world, Three)
    const heard = world.pids.map((pid) => hear(pid))
    say(1, 'a', 1)
    say(1, 'b', 2)
    world.partition([1, 2], [3])
    world.run(70_000)
    world.as(2, (node) => rx.clearRetained(node, Three, 'a'))
    world.run(1_000)
    world.heal()
    world.run(20_000)
    expect(world.pids.map((pid) => hear(pid))).toEqual([['(2)'], ['(2)'], ['(2)']])
    expect(heard).toEqual(upTo(3).map(() => ['1', '2']))
  }))

it('messages expire by their age, also on a node that has fetched them', () =>
  cluster((on, world) => {
    const { say, hear } = tools(on, world, topic({ retain: 3, retainMs: 10_000 }))
    say(1, 'a', 1)
    world.run(6_000)
    say(1, 'a', 2)
    expect(hear(2)).toEqual(['(1)', '(2)'])
    world.run(4_000)
    expect([hear(2), hear(3)]).toEqual([['(2)'], ['(2)']])
  }))

it('beyond retainBytes, the subjects that were written least recently go', () =>
  cluster((on, world) => {
    const { say, hear } = tools(on, world, topic({ retain: 1, retainBytes: 13_500 }))
    allowWarnings(/raise retainBytes/)
    const live = hear(2)
    for (const value of upTo(30)) say(1, `s${value}`, value)
    expect(live).toEqual(upTo(30).map(String))
    expect(hear(3)).toEqual(upTo(30).slice(20).map((value) => `(${value})`))
  }))

it('messages that have expired leave their share of retainBytes to later ones', () =>
  cluster((on, world) => {
    const { say, hear } = tools(on, world, topic({ retain: 100, retainMs: 11_000, retainBytes: 6_000 }))
    for (const value of upTo(20)) {
      world.run(4_000)
      say(1, 'a', value)
    }
    expect(hear(1)).toEqual(['(17)', '(18)', '(19)'])
  }))

it('a thousand listeners of a node cost one fetch', () =>
  cluster((on, world) => {
    tools(on, world, Three).say(1, 'a', 1, 2, 3)
    world.run(1_000)
    const sent = () => world.node(1).stats().flow?.valuesSent ?? 0
    const before = sent()
    const { values } = on(2, (node) => merge(...upTo(1_000).map(() => rx.listen(node, Three, 'a'))), 2_000)
    expect(values).toHaveLength(3_000)
    expect(new Set(values.map(({ id }) => id)).size).toBe(3)
    // The three messages, and the provider's clock.
    expect(sent() - before).toBe(4)
  }))

it('a node without the option gets the live messages, and its own are not retained', () =>
  cluster((on, world) => {
    const [retained, plain] = [tools(on, world, Three), tools(on, world, topic({}))]
    retained.say(1, 'a', 1)
    const heard = [retained.hear(2), plain.hear(3)]
    plain.say(3, 'a', 2)
    retained.say(1, 'a', 3)
    world.as(1, (node) => rx.clearRetained(node, Three, 'b'))
    world.run(50)
    expect(heard).toEqual([['(1)', '2', '3'], ['2', '3']])
    expect(retained.hear(2)).toEqual(['(1)', '(3)'])
  }))

it('a retained value that fails the schema goes to rejected', () =>
  cluster((on, world) => {
    tools(on, world, Three).say(1, 'a', 'text', 2)
    const Numbers = rx.defineTopic({ name: 'lines', value: t.number, retain: 3 })
    const rejected: unknown[] = []
    const { values } = on(2, (node) => rx.listen(node, Numbers, '>', { rejected: ({ envelope }) => rejected.push(envelope.msg) }), 500)
    expect([values.map(({ msg }) => msg), rejected]).toEqual([[2], ['text']])
  }))

it('a listener may publish, and may change its copy', () =>
  cluster((on, world) => {
    const answer = (node: rx.ClusterNode) =>
      rx.listen(node, Three, 'a').pipe(
        map(({ msg }) => (msg as number[]).push(0)),
        rx.publish(node, Three, 'b'),
      )
    on(1, answer)
    tools(on, world, Three).say(1, 'a', [7], [7, 8])
    expect(tools(on, world, Three).hear(2)).toEqual(['(7)', '(7,8)', '(2)', '(3)'])
  }))

it.each([
  [{ retain: 0 }, /retain: expected an integer from 1 to 10,?000, got 0/],
  [{ retain: true }, /retain: expected an integer/],
  [{ retain: 1, retainMs: -1 }, /retainMs: expected/],
  [{ retain: 1, via: 'bus' }, /cannot be used with via "bus"/],
  [{ retainBytes: 8_192 }, /retainBytes: requires retain/],
])('defineTopic refuses %o', (options, message) => expect(() => topic(options)).toThrow(message))

it('wrong calls are refused', () =>
  cluster((on, world) => {
    const errorOf = (call: (node: rx.ClusterNode) => void) => on(1, (node) => defer(() => of(call(node)))).error?.message
    expect(errorOf((node) => rx.publishOne(node, Three, 'a b', 1))).toMatch(/publishOne: subject: expected a subject/)
    expect(errorOf((node) => rx.clearRetained(node, Three, 'a.*'))).toMatch(/expected a subject/)
    expect(errorOf((node) => rx.clearRetained(node, topic({}), 'a'))).toMatch(/has no retain/)
    expect(errorOf((node) => rx.publishOne(node, Three, 'a', 1))).toBeUndefined()
    expect(errorOf((node) => rx.publishOne(node, Last, 'a', 1))).toMatch(/already retains topic "lines" with retain 3/)
    const node = world.node(2)
    world.as(2, () => void node.close())
    world.run(1_000)
    expect(() => rx.publishOne(node, Three, 'a', 1)).toThrow(/node 2 is closed/)
  }))

it('presenceList emits the current entries', () =>
  cluster((on) => {
    const status = new BehaviorSubject(1)
    const first = on(1, (node) => status.pipe(rx.track(node, Online, 'ann')))
    const { values } = on(2, (node) => rx.presenceList(node, Online).pipe(map((all) => all.map(({ key, value }) => key + value).join())))
    on(3, (node) => of(5).pipe(rx.track(node, Online, 'bob')))
    on(1, () => defer(() => of(status.next(2))))
    on(1, () => defer(() => of(first.subscription?.unsubscribe())))
    expect(values).toEqual(['ann1', 'ann1,bob5', 'ann2,bob5', 'bob5'])
  }))

it('subjectToken gives different texts different tokens, of which two fit in a subject', () => {
  const piece = fc.constantFrom('.', '*', '>', '%', ' ', ';', '2e', '20', '\n', '\u00a0', 'é', '😀', '\ud800', '\udc00', 'x'.repeat(60))
  const text = fc.array(piece, { maxLength: 5 }).map((pieces) => pieces.join(''))
  const texts = new Map<string, string>()
  for (const one of fc.sample(text, { seed: 1, numRuns: 3_000 })) {
    const token = rx.subjectToken(one)
    expect([token.includes('.'), A_SUBJECT.accepts(`room.${token}.${token}`), texts.get(token) ?? one]).toEqual([false, true, one])
    texts.set(token, one)
  }
  expect(['lobby', 'Q&A 2.0', ''].map((one) => rx.subjectToken(one))).toEqual(['lobby', 'Q&A%20;2%2e;0', '%'])
})

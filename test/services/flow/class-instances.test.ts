/** Every kind of message converts class instances and cut text, and a refused publication warns. */
import { BehaviorSubject, isObservable, of } from 'rxjs'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { z } from 'zod'
import * as rx from '../../../src/index.ts'
import { AnyNews, AnyOnline, AnyWork, Anything, cluster, publishAny } from './cluster.ts'
import { withBus } from './simulated-bus.ts'
import { warningsOf } from './warnings-of.ts'
import { allowWarnings } from '../../support/warnings.ts'

const CUT = 'hi 🎉'.slice(0, 4)
class Greeting {
  text = CUT
  link = new URL('https://example.com/')
}
const PLAIN = { text: 'hi \ufffd', link: 'https://example.com/' }
const Kept = rx.defineTopic({ name: 'kept', value: z.unknown(), retain: 1 })

describe('a class instance arrives', () => {
  it('in an envelope, and so does a cut header', () =>
    cluster((on, world) => {
      const { values } = on(2, (node) => node.inbox)
      world.as(1, (node) => node.outbox.next({ pid: 2, msg: new Greeting(), headers: { user: CUT } }))
      world.run(100)
      expect(values.map(({ msg, headers }) => [msg, headers])).toStrictEqual([[PLAIN, { user: PLAIN.text }]])
    }))

  it.each([
    ['by pid', 2],
    ['at the own node', 1],
    ['through oneOf', rx.oneOf()],
  ])('in a request %s and its reply', (_, target) =>
    cluster((on) => {
      for (const pid of [1, 2])
        on(pid, (node) => rx.handle(node, AnyWork, ({ msg }) => of([msg, new Greeting()]), { offer: true }))
      const { values } = on(1, (node) => rx.request(node, target, AnyWork, new Greeting()), 200)
      expect(values.map(({ msg }) => msg)).toStrictEqual([[PLAIN, PLAIN]])
    }),
  )

  it('in a retry as it was at the first attempt', () =>
    cluster((on, world) => {
      const greeting = new Greeting()
      const options = { timeoutMs: 100, retry: { count: 20, baseMs: 10 } }
      const { values } = on(1, (node) => rx.request(node, rx.oneOf(), AnyWork, greeting, options), 250)
      greeting.text = 'changed'
      world.run(500)
      on(2, (node) => rx.handle(node, AnyWork, ({ msg }) => of(msg), { offer: true }), 5_000)
      expect(values.map(({ msg }) => msg)).toStrictEqual([PLAIN])
    }))

  it('in a stream, and in the data of its error', () =>
    cluster((on) => {
      function* greet() {
        yield new Greeting()
        throw Object.assign(new Error('no more'), { code: 'END', data: new Greeting() })
      }
      on(2, (node) => rx.serve(node, Anything, greet))
      const { values, error } = on(1, (node) => rx.observe(node, 2, Anything, 0), 200)
      expect([...values, rx.originalError(error)?.data]).toStrictEqual([PLAIN, PLAIN])
    }))

  it('in a presence', () =>
    cluster((on) => {
      on(1, (node) => of(new Greeting()).pipe(rx.track(node, AnyOnline, 'ann')))
      const { values } = on(2, (node) => rx.presenceList(node, AnyOnline), 200)
      expect(values.at(-1)?.map(({ value }) => value)).toStrictEqual([PLAIN])
    }))

  it.each([undefined, 1])('in a topic with retain %s, where schemas see the converted value', (retain) =>
    cluster((on, world) => {
      const Links = rx.defineTopic({ name: 'links', value: z.object({ text: z.string(), link: z.string() }), retain })
      const heard = [1, 2].map((pid) => on(pid, (node) => rx.listen(node, Links), 200))
      world.as(1, (node) => rx.publishOne(node, Links, 'new', new Greeting() as never))
      world.run(200)
      expect(heard.map(({ values }) => values.map(({ msg }) => msg))).toStrictEqual([[PLAIN], [PLAIN]])
    }),
  )
})

it('a name or a subject with cut text is refused', () =>
  cluster((_, world) => {
    const value = z.unknown()
    const calls = [
      () => rx.defineRequest({ name: CUT, request: value, reply: value }),
      () => rx.defineStream({ name: CUT, request: value, value }),
      () => rx.defineTopic({ name: CUT, value }),
      () => rx.track(world.node(1), AnyOnline, CUT),
      () => rx.publishOne(world.node(1), AnyNews, '\ud83c', 1),
    ]
    for (const call of calls) expect(call).toThrow(expect.objectContaining({ code: 'INVALID_ARGUMENT' }))
  }))

describe('a refused publication', () => {
  it.each(['all to all', 'on a bus', 'on a bus with a roster'])('warns once per topic, and stays a dead letter: %s', (kind) => {
    if (kind !== 'all to all') withBus({ hasRoster: kind.endsWith('roster') })
    const Wide = rx.defineTopic({ name: 'wide', value: z.unknown(), via: 'bus' })
    cluster(
      (on, world) => {
        const warnings = warningsOf(world.node(1))
        const letters = on(1, (node) => node.deadLetters).values
        const refused: [rx.TopicDefinition, unknown][] = [[AnyNews, new Set()], [Kept, 'x'.repeat(30_000)], [Wide, [new Map()]]]
        for (const [topic, value] of [...refused, ...refused]) {
          on(2, (node) => rx.listen(node, topic), 500)
          world.as(1, (node) => publishAny(node, topic, 'new', value))
        }
        world.run(100)
        expect(letters).toHaveLength(6)
        expect(warnings).toEqual([
          expect.stringContaining('topic "news" (not-encodable: msg.value: cannot carry an instance of Set'),
          expect.stringContaining('topic "kept" (too-large: '),
          expect.stringContaining('topic "wide" (not-encodable: msg.value[0]: '),
        ])
      },
      { limits: { maxMessageBytes: 20_000 } },
    )
  })

  function spyOnWarnings() {
    const spy = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
    onTestFinished(() => spy.mockRestore())
    return () => spy.mock.calls.map(([text]) => text)
  }

  it('is a hint in a simulation', () => {
    const warnings = spyOnWarnings()
    cluster((on, world) => {
      on(2, (node) => rx.listen(node, AnyNews))
      world.as(1, (node) => publishAny(node, AnyNews, 'new', new Set()))
      world.run(100)
    })
    expect(warnings()).toEqual([expect.stringMatching(/^a real node 1 would warn: .* topic "news"/)])
  })

  it("causes no other warning, also if it exceeds only the listener's limit", async () => {
    const warnings = spyOnWarnings()
    const peers = [1, 2].map((pid) => ({ pid, endpoint: `inproc://refused-publication-${pid}` }))
    const nodes = await Promise.all([rx.createNode({ peers }, 1), rx.createNode({ peers }, 2, { maxMessageBytes: 2_048 })])
    onTestFinished(async () => void (await Promise.all(nodes.map((node) => node.close()))))
    await new Promise((ready) => nodes[0].ready().subscribe(ready))
    await new Promise<void>((ready) => rx.listen(nodes[1], AnyNews, '>', { ready }).subscribe())
    rx.publishOne(nodes[0], AnyNews, 'new', 'x'.repeat(3_000))
    await vi.waitUntil(() => warnings().length > 0)
    expect(warnings()).toEqual([expect.stringContaining('topic "news" (too-large: ')])
  })
})

describe('an Observable', () => {
  const state = new BehaviorSubject('secret')

  it.each([2, rx.oneOf()])('is refused as the value of a request to %o, also in a retry', (target) =>
    cluster((on) => {
      allowWarnings(/cannot carry an Observable/)
      on(2, (node) => rx.handle(node, AnyWork, () => 1, { offer: true }))
      const { error } = on(1, (node) => rx.request(node, target, AnyWork, state, { retry: { count: 2, baseMs: 10 } }), 1_000)
      expect(error?.message).toContain('cannot carry an Observable')
    }),
  )

  it.each<rx.TopicDefinition>([AnyNews, Kept])('is refused as a publication of $name', (topic) =>
    cluster((on, world) => {
      const heard = on(2, (node) => rx.listen(node, topic))
      const dead = on(1, (node) => node.deadLetters)
      for (const value of [state, { value: state }]) world.as(1, (node) => publishAny(node, topic, 'a', value))
      world.run(500)
      expect(heard.values.map(({ msg }) => msg)).toStrictEqual([{}])
      expect(dead.values).toMatchObject([{ detail: expect.stringContaining('msg.value: cannot carry an Observable') }])
    }),
  )

  it('of the library is left out', () =>
    cluster((on, world) => {
      const { values } = on(2, (node) => node.inbox)
      world.as(1, (node) => {
        const { inbox, outbox, peers, links, events, deadLetters, closing, closed } = node
        const calls = [node.deliver({ pid: 3, msg: 0 }), rx.request(node, 3, AnyWork, 0), rx.retainedMap(node, Kept)]
        const all = [inbox, outbox, peers, links, events, deadLetters, closing, closed, ...calls]
        expect(all.every(isObservable)).toBe(true)
        outbox.next({ pid: 2, msg: Object.fromEntries(all.entries()) })
      })
      world.run(100)
      expect(values.map(({ msg }) => msg)).toStrictEqual([{}])
    }))
})

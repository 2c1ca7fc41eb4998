/** An invalid value is refused where it is written, and the old value stays. */
import { Subject } from 'rxjs'
import { describe, expect, it } from 'vitest'
import { z } from 'zod'
import * as rx from '../../../src/index.ts'
import { cluster } from './cluster.ts'
import { withBus } from './simulated-bus.ts'
import { warningsOf } from './warnings-of.ts'

const value = z.object({ total: z.number().max(9), bytes: z.instanceof(Buffer).optional() })
const Plain = rx.defineTopic({ name: 'plain', value })
const Kept = rx.defineTopic({ name: 'kept', value, retain: 1 })
const Wide = rx.defineTopic({ name: 'wide', value, via: 'bus' })
const Carts = rx.definePresence({ name: 'carts', value })

class WithGetter {
  items = [1]
  get total() {
    return 1
  }
}
class WithJson {
  total = 1
  toJSON() {
    return { total: 10 }
  }
}

const INVALID: [string, string, unknown][] = [
  ['fails a refinement', 'invalid', { total: 10 }],
  ['is missing', 'invalid', undefined],
  ['has its field as a getter', 'invalid', new WithGetter()],
  ['hides its field', 'invalid', Object.defineProperty({}, 'total', { value: 1 })],
  ['is wrong after toJSON', 'invalid', new WithJson()],
  ['needs a Buffer to arrive as one', 'invalid', { total: 1, bytes: Buffer.from('a') }],
  ['has a reserved key', 'not-encodable', JSON.parse('{ "total": 1, "__proto__": 1 }')],
  ['is too large', 'too-large', { total: 1, text: 'x'.repeat(5_000) }],
]
const options = { limits: { maxMessageBytes: 4_096 } }

describe.each(INVALID)('a value that %s', (_, reason, invalid) => {
  it.each([Plain, Kept, Wide])('makes publishOne throw on $name, also without a listener', (topic) => {
    if (topic === Wide) withBus({ hasRoster: true })
    cluster((on, world) => {
      const write = (one: unknown) => world.as(1, (node) => rx.publishOne(node, topic, 'a', one as never))
      const letters = on(1, (node) => node.deadLetters, 1_000).values
      on(1, rx.synced, 1_000)
      const error = expect.objectContaining({ code: 'INVALID_ARGUMENT', message: expect.stringContaining(`topic "${topic.name}"`) })
      expect(() => write(invalid)).toThrow(error)
      const heard = on(2, (node) => rx.listen(node, topic), 1_000).values
      write({ total: 1 })
      expect(() => write(invalid)).toThrow(error)
      world.run(500)
      expect([heard.map(({ msg }) => msg), letters]).toEqual([[{ total: 1 }], []])
    }, options)
  })

  it('is a dead letter of publish and track, which go on, and makes the next confirmation false', () =>
    cluster((on, world) => {
      const warnings = warningsOf(world.node(1))
      const letters = on(1, (node) => node.deadLetters).values
      const heard = on(2, (node) => rx.listen(node, Plain)).values
      const map = world.as(2, (node) => rx.retainedMap(node, Kept))
      on(2, () => map)
      const entries = on(2, (node) => rx.presenceList(node, Carts), 1_000).values
      const source = new Subject<never>()
      const writer = on(1, (node) =>
        source.pipe(rx.publish(node, Plain, 'a'), rx.publish(node, Kept, 'a'), rx.track(node, Carts, 'a')),
      )
      function write(one: unknown) {
        world.as(1, () => source.next(one as never))
        const waits = [
          on(1, (node) => rx.whenPublished(node, Plain), 500),
          on(1, (node) => rx.whenShared(node, Kept, 'a'), 500),
          on(1, (node) => rx.whenTracked(node, Carts, 'a'), 500),
        ]
        const shown = [heard.at(-1)?.msg, map.values.get('a'), entries.at(-1)?.[0]?.value]
        return [...waits.map(({ values }) => values[0]), ...shown.map((one) => one?.total)]
      }
      expect(write({ total: 1 })).toEqual([true, true, true, 1, 1, 1])
      expect(write(invalid)).toEqual([false, false, false, 1, 1, 1])
      expect(write({ total: 2 })).toEqual([true, true, true, 2, 2, 2])
      expect([writer.end, letters.map((one) => one.reason)]).toEqual(['open', [reason, reason, reason]])
      expect(warnings).toHaveLength(3)
    }, options))
})

it('a schema sees plain data itself, and an instance as listeners do', () =>
  cluster((on, world) => {
    const seen: unknown[] = []
    const Seen = rx.defineTopic({ name: 'seen', value: (one: unknown): one is unknown => seen.push(one) > 0 })
    const plain = { list: [1, { at: new Date(0), bytes: new Uint8Array(1) }], none: null }
    on(1, rx.synced, 500)
    world.as(1, (node) => [plain, { cart: new WithJson() }].forEach((one) => rx.publishOne(node, Seen, 'a', one)))
    expect(seen[0]).toBe(plain)
    expect(seen[1]).toStrictEqual({ cart: { total: 10 } })
  }))

it('a schema that fills in defaults accepts a frozen value, and sees a lone surrogate as replaced', () =>
  cluster((on, world) => {
    const fills = (one: unknown): one is object => Object.assign(one as object, { tag: 1 }).tag === 1
    const Filled = rx.defineTopic({ name: 'filled', value: fills })
    const Clean = rx.defineTopic({ name: 'clean', value: z.string().regex(/^[^\ufffd]*$/) })
    const heard = on(2, (node) => rx.listen(node, Filled), 500).values
    world.as(1, (node) => rx.publishOne(node, Filled, 'a', Object.freeze({})))
    expect(() => world.as(1, (node) => rx.publishOne(node, Clean, 'a', '\ud83c'))).toThrow('does not match')
    world.run(500)
    expect(heard).toMatchObject([{ msg: { tag: 1 } }])
  }))

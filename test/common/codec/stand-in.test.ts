/** What messages carry in place of class instances and of cut text. */
import { runInNewContext } from 'node:vm'
import fc from 'fast-check'
import { of } from 'rxjs'
import { describe, expect, it } from 'vitest'
import { messagePack } from '../../../src/common/codec/message-pack.ts'
import type { Codec } from '../../../src/common/ports/codec.ts'

const strict = messagePack()
const converting = messagePack({ maxMessageValues: 65_536, converts: true })

function bytesOf(codec: Codec, value: unknown) {
  const { memory, start, end } = codec.encode(value, 0)
  return Uint8Array.from(memory.subarray(start, end))
}

function arrived(value: unknown) {
  const bytes = bytesOf(converting, value)
  return strict.decode(bytes, 0, bytes.length)
}

class User {
  name = 'ann'
  since = new Date(0)
  save() {}
}
class Money {
  currency = 'EUR'
  #cents = 5
  get cents() {
    return this.#cents
  }
}
class Secret {
  #value = 1
  reveal() {
    return this.#value
  }
}
class Json {
  readonly #result: (self: Json) => unknown
  id = 1
  constructor(result: (self: Json) => unknown) {
    this.#result = result
  }
  toJSON() {
    return this.#result(this)
  }
}
class Day extends Date {}
class List extends Array {}
class Hash extends Uint8Array {}
class Tagged {
  id = 1
  get [Symbol.toStringTag]() {
    return 'Tagged'
  }
}
class Cache extends Map {
  hits = 0
  override get [Symbol.toStringTag]() {
    return 'Lru'
  }
}

describe('arrives', () => {
  it.each<[string, unknown, unknown]>([
    ['an entity as its fields', { by: [new User()] }, { by: [{ name: 'ann', since: new Date(0) }] }],
    // oxlint-disable-next-line typescript/no-extraneous-class
    ['an event without members', new (class Ping {})(), {}],
    ['an instance without its inherited getter', new Money(), { currency: 'EUR' }],
    ['an instance without its arrow functions', Object.assign(new Tagged(), { save: () => {} }), { id: 1 }],
    ['an instance without its symbols', Object.assign(new Tagged(), { [Symbol('meta')]: 1 }), { id: 1 }],
    ['an instance of another realm', runInNewContext('new (class { id = [1] })()'), { id: [1] }],
    ['a subclass of Array', List.of(1, 2), [1, 2]],
    ['a subclass of Date, in spite of its toJSON', new Day(5), new Date(5)],
    ['a subclass of Uint8Array', Hash.of(1), Uint8Array.of(1)],
    ['a URL', new URL('https://example.com/a'), 'https://example.com/a'],
    ['a falsy result of toJSON', [new Json(() => 0), new Json(() => ''), new Json(() => false)], [0, '', false]],
    ['instances in the result of toJSON', new Json(() => ({ id: new Json(() => 'a1') })), { id: 'a1' }],
    ['an instance whose toJSON returns itself', new Json((self) => self), { id: 1 }],
    ['an Error with toJSON', Object.assign(new Error('no'), { toJSON: () => ({ code: 7 }) }), { code: 7 }],
    ['a Map with toJSON', Object.assign(new Map(), { toJSON: () => [1] }), [1]],
    ['cut text', ['hi 🎉'.slice(0, 4), `\udc00${'x'.repeat(99)}`], ['hi \ufffd', `\ufffd${'x'.repeat(99)}`]],
  ])('%s', (_, value, expected) => {
    expect(arrived(value)).toStrictEqual(expected)
    expect(() => bytesOf(strict, value)).toThrow('cannot carry')
  })

  it('a document whose toJSON hides its cyclic internals', () => {
    const document = new Json(() => ({ name: 'ann' }))
    expect(arrived(Object.assign(document, { internals: { document } }))).toStrictEqual({ name: 'ann' })
  })
})

describe('is refused, with its path, its class and what to do', () => {
  const ADVICE = 'send a plain object, or let toJSON() return its data'
  const HIDDEN = `which has getters or methods but no enumerable field: ${ADVICE}`
  it.each<[unknown, string]>([
    [new Map([[1, 2]]), 'Map: send Object.fromEntries(map) or [...map]'],
    [new Set([1]), 'Set: send [...set]'],
    [Object.assign(new Error('no'), { code: 7 }), 'Error: send { message: error.message }'],
    [new Cache(), `Cache: ${ADVICE}`],
    [Float32Array.of(1), `Float32Array: ${ADVICE}`],
    [Object('text'), `String: ${ADVICE}`],
    [/a/, `RegExp: ${ADVICE}`],
    [new URLSearchParams('a=1'), `URLSearchParams: ${ADVICE}`],
    [Promise.resolve(), 'Promise: send its value'],
    [new Secret(), `Secret, ${HIDDEN}`],
    [new (class Child extends Secret {})(), `Child, ${HIDDEN}`],
    [Object.create({ inherited: 1 }), `Object, ${HIDDEN}`],
    [of(1), `Observable, ${HIDDEN}`],
    [new Json(() => null), `Json, whose toJSON() returns null: ${ADVICE}`],
    [new Json(() => undefined), `Json, whose toJSON() returns undefined: ${ADVICE}`],
    [new Json(() => new Set()), 'Set: send [...set]'],
  ])('%o', (value, text) => {
    const holder = Object.assign(new User(), { data: [value] })
    expect(() => arrived(holder)).toThrow(`msg.data[0]: cannot carry an instance of ${text}`)
  })

  it.each<[string, unknown, string]>([
    ['a cut key', Object.assign(new User(), { '\ud83c': 1 }), 'msg["\\ud83c"]: cannot carry a lone surrogate'],
    ['a method of a plain object', { toJSON: () => 1 }, 'msg.toJSON: cannot carry a function'],
    ['a hole in a subclass of Array', new List(1), 'msg[0]: cannot carry a hole'],
    ['a toJSON that throws', [new Json(() => JSON.parse(''))], 'msg[0]: cannot carry a value that cannot be read (SyntaxError'],
    ['a cycle through toJSON', new Json((self) => ({ owner: self })), 'msg.owner: cannot carry a cycle'],
  ])('%s', (_, value, text) => expect(() => arrived(value)).toThrow(text))

  it('a relation that leads back to its entity, however many there are', () => {
    const user = Object.assign(new User(), { posts: [] as object[] })
    for (let id = 0; id < 5_000; id++) user.posts.push({ id, user })
    expect(() => arrived(user)).toThrow('msg.posts[0].user: cannot carry a cycle')
  })
})

it('every value that needs no conversion keeps its bytes', () => {
  const values = fc.anything({ withDate: true, withNullPrototype: true, stringUnit: 'grapheme' })
  const isPlain = (value: unknown) => !JSON.stringify(value ?? 0).includes('__proto__')
  fc.assert(
    fc.property(values.filter(isPlain), (value) => {
      expect(bytesOf(converting, value)).toEqual(bytesOf(strict, value))
    }),
    { seed: 1, numRuns: 300 },
  )
})

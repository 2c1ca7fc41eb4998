/** What messages carry in place of class instances and of cut text. */
import { runInNewContext } from 'node:vm'
import fc from 'fast-check'
import * as rx from 'rxjs'
import { WebSocketSubject } from 'rxjs/webSocket'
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

class Feed extends rx.Observable<never> {
  closed = true
  value = 1
}
class Session extends rx.BehaviorSubject<string> {
  id = 1
  changes = this.asObservable()
}
const state = new rx.BehaviorSubject('secret')
state.subscribe()
const hiding = (object: object, key: PropertyKey, value: unknown) => Object.defineProperty(object, key, { value })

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
    ['a plain object without its symbols', [{ id: 1, [Symbol('meta')]: 1 }, hiding({}, Symbol('meta'), 1)], [{ id: 1 }, {}]],
    ['a plain object as its toJSON', { amount: () => 5, toJSON: () => ({ amount: 5 }) }, { amount: 5 }],
    ['plain objects of another realm', runInNewContext('[{ [Symbol()]: 1 }, { toJSON: () => 1 }]'), [{}, 1]],
    ['a hidden toJSON in place of a Map', [hiding({ text: 'x'.repeat(99_999), map: new Map() }, 'toJSON', () => 1), 2], [1, 2]],
    ['a hidden toJSON in place of a nested symbol', hiding({ inner: { [Symbol('meta')]: 1 } }, 'toJSON', () => 1), 1],
    ['a hidden toJSON in place of an Observable', hiding({ password: 1, source: rx.of(1) }, 'toJSON', () => 1), 1],
    ['a list whose item has an Observable as its toJSON', [new Json(() => state)], [undefined]],
    ['a subclass with a source of its own', Object.assign(new Session('secret'), { source: 'roof' }), { id: 1, source: 'roof' }],
    ['an instance without its Subject', Object.assign(new Tagged(), { state }), { id: 1 }],
    ['an Observable as its toJSON', Object.assign(new rx.Subject(), { toJSON: () => 1 }), 1],
    ['a subclass of Observable as its own fields', new Feed(), { closed: true, value: 1 }],
    ['a subclass of BehaviorSubject as its own fields', new Session('secret'), { id: 1 }],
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
    [new Json(() => null), `Json, whose toJSON() returns null: ${ADVICE}`],
    [new Json(() => undefined), `Json, whose toJSON() returns undefined: ${ADVICE}`],
    [new Json(() => new Set()), 'Set: send [...set]'],
  ])('%o', (value, text) => {
    const holder = Object.assign(new User(), { data: [value] })
    expect(() => arrived(holder)).toThrow(`msg.data[0]: cannot carry an instance of ${text}`)
  })

  it.each<[string, unknown, string]>([
    ['a cut key', Object.assign(new User(), { '\ud83c': 1 }), 'msg["\\ud83c"]: cannot carry a lone surrogate'],
    ['a method of a plain object', { save: () => 1 }, 'msg.save: cannot carry a function'],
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

it('every value that needs no conversion keeps its bytes', { tags: 'slow' }, () => {
  const values = fc.anything({ withDate: true, withNullPrototype: true, stringUnit: 'grapheme' })
  const isPlain = (value: unknown) => !JSON.stringify(value ?? 0).includes('__proto__')
  fc.assert(
    fc.property(values.filter(isPlain), (value) => {
      expect(bytesOf(converting, value)).toEqual(bytesOf(strict, value))
    }),
    { seed: 1, numRuns: 300 },
  )
})

const subclassOf = (parent: unknown, ...args: unknown[]) =>
  new (class Own extends (parent as new (...args: unknown[]) => object) {})(...args)

it.each<[string, unknown]>([
  ['an Observable', rx.of(1)],
  ['a Subject with a subscriber', state],
  ['a pipe', state.pipe(rx.map(() => 1))],
  ['the pipe of a subclass', new Session('secret').pipe(rx.map(() => 1))],
  ['a Subject with an assigned field', Object.assign(new rx.Subject(), { id: 1 })],
  ['a fieldless ReplaySubject', subclassOf(rx.ReplaySubject)],
  ['a fieldless AsyncSubject', subclassOf(rx.AsyncSubject)],
  ['a fieldless ConnectableObservable', subclassOf(rx.ConnectableObservable, state, () => state)],
  ['a fieldless WebSocketSubject', subclassOf(WebSocketSubject, { url: 'unused', WebSocketCtor: Object })],
])('%s is left out of its holder, and refused by itself', (_, source) => {
  expect(arrived({ source, list: [source, 1] })).toStrictEqual({ list: [undefined, 1] })
  expect(() => arrived(source)).toThrow('msg: cannot carry an Observable: subscribe to it')
  expect(() => bytesOf(strict, { source })).toThrow('msg.source: cannot carry')
})

it.each([0, 15, 65_535])('an object with Observables counts only its %i other keys', { tags: 'slow' }, (length) => {
  const codec = messagePack({ maxMessageValues: Infinity, converts: true })
  const others = Object.fromEntries(Array.from({ length }, (_, at) => [`k${at}`, at]))
  const { memory, start, end, values } = codec.encode([{ first: state, ...others, last: state }], 7)
  expect(JSON.stringify(codec.decode(memory, start + 7, end))).toBe(JSON.stringify([others]))
  expect(values).toBe(2 + 2 * length)
})

it('a plain object that needs no conversion ignores its hidden toJSON', () => {
  expect(arrived(hiding({ id: 1 }, 'toJSON', () => 2))).toStrictEqual({ id: 1 })
})

it('a Subject is left out, and does not make its holder fall back to a hidden toJSON', () => {
  const user = Object.assign(new User(), { changes: new rx.BehaviorSubject('secret') })
  expect(arrived(hiding({ id: 1, user }, 'toJSON', () => 2))).toStrictEqual({ id: 1, user: { name: 'ann', since: new Date(0) } })
})

it.each([1, new Map()])('the bytes beside a hidden toJSON and %o are transferred once', (other) => {
  const bytes = Uint8Array.of(1)
  const taken: unknown[] = []
  converting.encode(hiding({ bytes, other }, 'toJSON', () => bytes), 0, { take: (one) => taken.push(one) > 0 })
  expect(taken).toEqual([bytes])
})

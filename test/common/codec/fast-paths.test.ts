/** The shortcuts for strings, lists of ids, dates and instances write what the plain way would. */
import { encode as reference } from '@msgpack/msgpack'
import { expect, it } from 'vitest'
import { seededRandom } from '../../../src/common/base/seeded-random.ts'
import { messagePack } from '../../../src/common/codec/message-pack.ts'

const codec = messagePack({ maxMessageValues: 65_536, converts: true })

function bytesOf(value: unknown): Buffer {
  const { memory, start, end } = codec.encode(value, 0)
  return Buffer.from(memory.subarray(start, end))
}

function arrived(value: unknown) {
  const bytes = bytesOf(value)
  return codec.decode(bytes, 0, bytes.length)
}

function expectSameBytes(values: unknown) {
  expect(bytesOf(values).toString('hex')).toBe(Buffer.from(reference(values)).toString('hex'))
  expect(arrived(values)).toStrictEqual(values)
}

it.each(['a', 'ü', '語', '🎉'])('a string of %s has the shortest header at every length', (letter) => {
  expectSameBytes(Array.from({ length: 300 }, (_, length) => ({ text: `x${letter.repeat(length)}` })))
})

it('a list of ids may have any other item at any place', () => {
  const random = seededRandom(1)
  const others = ['short', 'x'.repeat(128), 'ü'.repeat(20), `${'x'.repeat(35)}語`, 7, null]
  const idOf = () => random().toString(36).padEnd(16 + Math.floor(random() * 112), '-')
  for (const length of [5, 6, 64, 65, 70, 200]) {
    const ids: unknown[] = Array.from({ length }, idOf)
    expectSameBytes(ids)
    for (const other of others) expectSameBytes(ids.with(Math.floor(random() * length), other))
  }
})

it('a list of ids is refused at its hole, and gets its cut text mended', () => {
  const ids = Array<string>(10).fill('x'.repeat(36))
  expect(arrived(ids.with(8, `${ids[8]}\ud800`))).toEqual(ids.with(8, `${ids[8]}\ufffd`))
  delete ids[8]
  expect(() => bytesOf(ids)).toThrow('msg[8]: cannot carry a hole')
})

it('a date has the shortest timestamp on both sides of each limit', () => {
  const limitsMs = [0, 2 ** 32, 2 ** 34].map((seconds) => seconds * 1_000)
  expectSameBytes(limitsMs.flatMap((ms) => [-1_000, -1, 0, 1, 1_000].map((by) => new Date(ms + by))))
})

it.each([1, 19, 20, 129])('a table of %i ids is an ordinary object, in its order', (size) => {
  const keys = Array.from({ length: size }, (_, at) => `${size - at}`.padEnd(36, 'f'))
  const table = Object.fromEntries([...keys, 'constructor'].map((key, at) => [key, at]))
  const copy = arrived(table) as object
  expect(Object.entries(copy)).toEqual(Object.entries(table))
  expect(Object.getPrototypeOf(copy)).toBe(Object.prototype)
})

it('each getter of an instance runs once, and may delete a later field', () => {
  class Entity {
    id = 1
  }
  let reads = 0
  const withGetter = (get: (this: object) => unknown) =>
    Object.assign(Object.defineProperty(new Entity(), 'own', { get, enumerable: true }), { last: 3 })
  expect(arrived(withGetter(() => ++reads))).toStrictEqual({ id: 1, own: 1, last: 3 })
  expect(reads).toBe(1)
  const deleting = withGetter(function () {
    return Reflect.deleteProperty(this, 'last')
  })
  expect(arrived(deleting)).toStrictEqual({ id: 1, own: true })
})

import * as rx from 'rxjs'
import { describe, expect, it } from 'vitest'
import { type Model, linearizable, linearizableCalls, oneEntryPerIndex, recordCalls, registerModel, simulate } from '../../src/testing.ts'
import { isSame, textOf } from '../../src/testing/values.ts'

class Box {
  readonly #value: unknown
  constructor(value: unknown) {
    this.#value = value
  }
  get(): unknown {
    return this.#value
  }
}
const ring = (id: number) => {
  const one: Record<string, unknown> = { id }
  return Object.assign(one, { next: one })
}

describe('the same value', () => {
  it.each<[unknown, unknown]>([
    [{ a: 1, b: [{ c: 2, d: 3 }] }, { b: [{ d: 3, c: 2 }], a: 1, e: undefined }],
    [new Set([{}, 1, { a: 1, b: 2 }]), new Set([{ b: 2, a: 1 }, {}, 1])],
    [new Map([[{}, 1], [{}, 2]]), new Map([[{}, 2], [{}, 1]])],
    [Buffer.of(1), Uint8Array.of(1)],
    [{ toJSON: () => 1, cache: 1 }, { toJSON: () => 1, cache: 2 }],
    [ring(1), ring(1)],
    [{ $set: { a: 1 }, $unset: undefined }, { $set: { a: 1 } }],
  ])('%o equals %o', (a, b) => expect(isSame(a, b)).toBe(true))

  it('tells all of these apart', () => {
    const values = [
      ...[{}, [], new Set(), new Map(), [1, 2], [2, 1], new Set([1, 2]), new Map([[1, 2]]), new Map([['1', 2]]), { 1: 2 }],
      ...[new Set([{ a: 1 }]), new Set([{ a: 1 }, { a: 1 }]), new Set([{ a: 1 }, { a: 2 }]), ring(1), ring(2)],
      ...[null, undefined, NaN, Infinity, 1, 1n, { $bigint: '1' }, '1', new Date(1), new Date(2), /a/, /b/, new Error('a'), new Error('b')],
    ]
    expect(values.filter((a) => values.filter((b) => isSame(a, b)).length !== 1)).toEqual([])
  })

  it('is not guessed for private fields', () => {
    expect(() => isSame(new Box(1), new Box(2))).toThrow(/instance of Box.*toJSON/)
    expect(textOf([new Box(1), new Set([2, 1]), undefined])).toBe('["an instance of Box that cannot be shown",{"$set":[1,2]},undefined]')
  })
})

it.each([
  ['a Map', (value: unknown) => new Map([[undefined, value]])],
  ['private', (value: unknown) => new Box(value)],
])('the state of a model may be %s', (_, wrap) => {
  const model: Model<ReturnType<typeof wrap>, number, number> = {
    initial: wrap(0),
    step: (state, put, answer) => (put > 0 ? wrap(put) : answer?.output === state.get(undefined) ? state : undefined),
  }
  const puts = [1, 2].map((input) => ({ input, output: 0, start: input, end: 5 }))
  const verdicts = [1, 2, 3].map((output) => linearizable([...puts, { input: 0, output, start: 7, end: 8 }], model).verdict)
  expect(verdicts).toEqual(['yes', 'yes', 'no'])
})

it('two nodes that apply different Sets disagree', () => {
  const run = () =>
    simulate({ peers: 2, protocol: ({ pid }) => rx.of(new Set([pid])) }, (world) =>
      world.check('agreement', oneEntryPerIndex((entry) => ({ index: 1, entry }))),
    )
  expect(run).toThrow('node 1 applied {"$set":[1]} and node 2 applied {"$set":[2]}')
})

it('an answer keeps its value if the process changes that object later', () => {
  const members = new Set<number>()
  const protocol = () =>
    rx.interval(1).pipe(
      rx.map((at) => (at % 2 ? { type: 'read' } : { type: 'write', value: new Set(members.add(at)) })),
      recordCalls(() => rx.of(members)),
    )
  simulate({ peers: 1, protocol }, (world) => {
    world.check('linearizable', linearizableCalls(registerModel))
    world.run(6)
    expect(members.size).toBe(3)
  })
})

it("a model may keep a queue in the order of its state's keys", () => {
  const model = {
    initial: {},
    step: (state: object, input: string, answer?: { output: string }) => {
      if (input !== 'oldest') return { ...state, [input]: true }
      return Object.keys(state)[0] === answer?.output ? state : undefined
    },
  }
  const puts = ['a', 'b'].map((input, start) => ({ input, output: '', start, end: 5 }))
  const verdicts = ['a', 'b', 'c'].map((output) => linearizable([...puts, { input: 'oldest', output, start: 7, end: 8 }], model).verdict)
  expect(verdicts).toEqual(['yes', 'yes', 'no'])
})

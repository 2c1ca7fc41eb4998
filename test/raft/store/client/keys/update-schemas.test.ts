/** An update through a schema neither loses nor distorts a part of the stored value. */
import * as t from 'io-ts'
import { describe, expect, it } from 'vitest'
import { z } from 'zod'
import type { AnySchema } from '../../../../../src/index.ts'
import { type Store, openStore, updateOnce } from '../../../../../src/raft.ts'
import { simStorage, simulateAsync } from '../../../../../src/testing.ts'

// oxlint-disable-next-line typescript/no-explicit-any -- each case has its own type
type Change = (value: any) => any
type Update = (store: Store, schema: AnySchema, change: Change) => PromiseLike<unknown>

const UPDATES: [string, Update][] = [
  ['update', (store, schema, change) => store.view('', { schema }).update('k', change)],
  ['updateOnce', (store, schema, change) => updateOnce(store, { key: 'k', requestId: '1', schema }, change)],
]
const n = z.number()
const Counter = z.object({ n })
const euros = n.transform((cents) => cents / 100)
const Prices = z.array(z.object({ price: euros }))
const counted: Change = (value) => ({ ...value, n: value.n + 1 })
const same: Change = (value) => value
let serial = 0

/** Stands for a schema that modifies its input, as Ajv does with `removeAdditional`. */
const stripsInPlace = (value: unknown): value is object => delete (value as { added?: unknown }).added

describe.each(UPDATES)('%s', (call, update) => {
  async function outcomeOf(schema: AnySchema, stored: unknown, change: Change) {
    let outcome: { value?: unknown; error?: unknown } = {}
    await simulateAsync({ peers: 1, connected: true }, async (world) => {
      await world.as(1, async (node, local) => {
        const store = openStore(node, { group: 's', members: [1], storage: simStorage(local) })
        await store.put('k', stored)
        try {
          await update(store, schema, change)
        } catch (error) {
          outcome = { error }
        }
        outcome.value = (await store.get('k'))?.value
      })
    })
    return outcome
  }

  it.each<[string, AnySchema, unknown, Change, unknown]>([
    ['a spread keeps an unknown field', Counter, { n: 0, added: [1] }, counted, { n: 1, added: [1] }],
    ['a change in place keeps it', t.strict({ n: t.number }), { n: 0, added: 1 }, (value) => (value.n++, value), { n: 1, added: 1 }],
    ['a fresh object drops it', Counter, { n: 5, added: 1 }, () => ({ n: 0 }), { n: 0 }],
    ['a frozen result keeps it', Counter.readonly(), { n: 0, added: 1 }, counted, { n: 1, added: 1 }],
    ['a schema that strips its input keeps it', stripsInPlace, { n: 0, added: 1 }, counted, { n: 1, added: 1 }],
    ['it may be named like a method', Counter, { n: 0, constructor: 1, toString: 2 }, counted, { n: 1, constructor: 1, toString: 2 }],
    [
      'a nested one stays, although its name is known elsewhere',
      z.object({ n, inner: z.record(z.string(), z.object({})) }),
      { n: 0, inner: { a: { n: 7 } } },
      counted,
      { n: 1, inner: { a: { n: 7 } } },
    ],
    [
      'it stays beside a default that differs at every read',
      Counter.extend({ id: n.default(() => serial++) }),
      { n: 0, added: 1 },
      counted,
      { n: 1, added: 1, id: expect.any(Number) },
    ],
    [
      'it moves with its item',
      z.array(Counter),
      [{ n: 1, added: 'a' }, { n: 2, added: 'b' }],
      (list) => [{ n: 3 }, ...list.toReversed()],
      [{ n: 3 }, { n: 2, added: 'b' }, { n: 1, added: 'a' }],
    ],
    [
      'it stays with its item if the schema sorts, filters and trims',
      z.array(Counter.extend({ name: z.string().trim() })).transform((list) => list.filter((one) => one.n > 0).toSorted((a, b) => a.n - b.n)),
      [{ n: 0, name: 'x', added: 'x' }, { n: 2, name: ' b', added: 'b' }, { n: 1, name: 'a', added: 'a' }, { n: 1, name: 'a', added: 'c' }],
      same,
      [{ n: 1, name: 'a', added: 'a' }, { n: 1, name: 'a', added: 'c' }, { n: 2, name: 'b', added: 'b' }],
    ],
    [
      'it stays in an item with a converted date',
      z.array(z.object({ at: z.coerce.date() })),
      [{ at: 2, added: 'a' }, { at: 1, added: 'b' }],
      same,
      [{ at: new Date(2), added: 'a' }, { at: new Date(1), added: 'b' }],
    ],
    [
      'a field that the schema renames does not return',
      z.union([z.object({ count: n }).transform(({ count }) => ({ n: count })), Counter]),
      { count: 4, added: 1 },
      counted,
      { n: 5, added: 1 },
    ],
    [
      'nor does it if an unknown field comes first',
      z.union([z.object({ count: n }).transform(({ count }) => ({ n: count })), Counter]),
      { added: 1, count: 4 },
      counted,
      { n: 5, added: 1 },
    ],
    [
      'nor does one that agrees with the new field',
      z.object({ old: n.optional(), n }).transform((one) => ({ n: one.old ?? one.n })),
      { old: 4, n: 4, added: 1 },
      counted,
      { n: 5, added: 1 },
    ],
    [
      'nor one that would make the schema throw if it had another type',
      z.preprocess((one: { old?: string }) => (one.old === undefined ? one : { n: one.old.trim().length }), Counter),
      { old: 'four', added: 1 },
      counted,
      { n: 5, added: 1 },
    ],
    [
      'it stays with its item if a conversion makes two items equal',
      z.array(z.object({ tag: z.string().toLowerCase() })),
      [{ tag: 'Red', by: 'ann' }, { tag: 'blue', by: 'bob' }, { tag: 'red', by: 'cy' }],
      same,
      [{ tag: 'red', by: 'ann' }, { tag: 'blue', by: 'bob' }, { tag: 'red', by: 'cy' }],
    ],
    [
      'it stays with its item if one item is converted into another',
      Prices,
      [{ price: 10_000, added: 'a' }, { price: 100, added: 'b' }],
      (list) => list.map((one: { price: number }) => ({ ...one, price: one.price * 100 })),
      [{ price: 10_000, added: 'a' }, { price: 100, added: 'b' }],
    ],
    [
      'it stays with its item if the schema sorts by a nested date',
      z.array(z.object({ meta: z.object({ at: z.date() }) })).transform((list) => list.toSorted((a, b) => +a.meta.at - +b.meta.at)),
      [{ meta: { at: new Date(2) }, added: 'b' }, { meta: { at: new Date(1) }, added: 'a' }],
      same,
      [{ meta: { at: new Date(1) }, added: 'a' }, { meta: { at: new Date(2) }, added: 'b' }],
    ],
    [
      'it stays with its item if the schema sorts by a name that it converts',
      z.array(z.object({ name: z.string().trim().toLowerCase() })).transform((list) => list.toSorted((a, b) => a.name.localeCompare(b.name))),
      [{ name: 'Bob ', added: 'b' }, { name: 'al', added: 'a' }],
      same,
      [{ name: 'al', added: 'a' }, { name: 'bob', added: 'b' }],
    ],
    [
      'it stays with its item if the schema sorts by a date that it parses',
      z.array(z.object({ at: z.coerce.date() })).transform((list) => list.toSorted((a, b) => +a.at - +b.at)),
      [{ at: '1970-01-02T00:00:00Z', added: 'b' }, { at: 1, added: 'a' }],
      same,
      [{ at: new Date(1), added: 'a' }, { at: new Date(86_400_000), added: 'b' }],
    ],
    [
      'it stays with its item if the schema sorts by a nested list',
      z.array(z.object({ path: z.array(n) })).transform((list) => list.toSorted((a, b) => a.path[0]! - b.path[0]!)),
      [{ path: [2], added: 'b' }, { path: [1], added: 'a' }],
      same,
      [{ path: [1], added: 'a' }, { path: [2], added: 'b' }],
    ],
    [
      'it stays beside an empty default if the schema filters out an item with that list',
      z.array(Counter.extend({ rows: z.array(Counter).default([]) })).transform((list) => list.filter((one) => one.n === 1)),
      [{ n: 1, added: 'a' }, { n: 2, rows: [{ n: 0 }] }],
      same,
      [{ n: 1, rows: [], added: 'a' }],
    ],
    [
      'it stays in the items of a union',
      z.array(z.union([z.object({ type: z.literal('a'), n }), z.object({ type: z.literal('b'), name: z.string().trim() })])),
      [{ type: 'a', n: 1 }, { type: 'b', name: ' b', n: 2 }],
      same,
      [{ type: 'a', n: 1 }, { type: 'b', name: 'b', n: 2 }],
    ],
    ['a codec may rename back', z.object({ a_b: n }).transform(({ a_b }) => ({ aB: a_b })), { a_b: 1 }, ({ aB }) => ({ a_b: aB + 1 }), { a_b: 2 }],
    ['a part may be encoded again', z.object({ price: euros }), { price: 500, added: 1 }, (one) => ({ ...one, price: one.price * 100 }), { price: 500, added: 1 }],
    [
      'an encoded item may equal a decoded one',
      Prices,
      [{ price: 50_000 }, { price: 500 }],
      (list) => [...list.map(({ price }: { price: number }) => ({ price: price * 100 })), { price: 5 }],
      [{ price: 50_000 }, { price: 500 }, { price: 5 }],
    ],
    ['a conversion may change nothing the second time', z.string().trim(), ' a ', same, 'a'],
    ['a sorted list may grow', z.array(n).transform((list) => list.toSorted()), [3, 1, 2], (list) => [...list, 0], [1, 2, 3, 0]],
    ['bytes may become a Buffer', z.instanceof(Uint8Array).transform((bytes) => Buffer.from(bytes)), Uint8Array.of(1), same, Uint8Array.of(1)],
  ])('%s', async (_, schema, stored, change, value) => {
    expect(await outcomeOf(schema, stored, change)).toEqual({ value })
  })

  it.each<[string, AnySchema, unknown, Change]>([
    ['value', euros, 500, same],
    ['value.price', Counter.extend({ price: euros }), { n: 0, price: 500 }, counted],
    ['value.1.price', Prices, [{ price: 500 }], (list) => [{ price: 700 }, ...list]],
    ['value', z.date().transform((date) => new Date(+date + 1)), new Date(0), same],
  ])('refuses to write %s in its converted form', async (part, schema, value, change) => {
    const message = expect.stringContaining(`${call}: ${part}: the schema has converted this part`)
    expect(await outcomeOf(schema, value, change)).toMatchObject({ value, error: { code: 'INVALID_ARGUMENT', message } })
  })
})

/** What a seed draws: limits, value shapes and steps. */
import fc from 'fast-check'

const upTo = (max: number) => fc.integer({ min: 1, max })
const prefix = fc.constantFrom('', 'a/', 'b/', 'a/1', 'ü/')
const key = fc.tuple(fc.constantFrom('a/', 'b/', 'ü/'), fc.nat(12)).map((parts) => parts.join(''))
const value = fc.oneof(
  fc.constantFrom<unknown>(null, undefined, -0, NaN, 2n ** 60n, new Date(7), '', { '\0map': 1 }),
  upTo(1_500).map((length) => 'é'.repeat(length)),
  upTo(3_000).map((length) => ({ bytes: new Uint8Array(length).fill(length) })),
  upTo(300).map((length) => Array.from({ length }, (_, at) => at)),
  upTo(20).map((length) => ({ items: Array.from({ length }, (_, id) => ({ id, tags: ['x'] })) })),
)
const write = fc.oneof(fc.record({ put: key, value }), fc.record({ delete: key }))

/** `at` and `other` choose among the handles that are open at that step. */
function step<const Type extends string, Fields>(
  type: Type,
  fields: { [Name in keyof Fields]: fc.Arbitrary<Fields[Name]> },
) {
  const all = fc.record({ type: fc.constant(type), at: fc.nat(59), other: fc.nat(59), ...fields })
  return all as unknown as fc.Arbitrary<{ type: Type; at: number; other: number } & Fields>
}

const anyStep = fc.oneof(
  step('transact', { key, holds: fc.boolean(), writes: fc.array(write, { maxLength: 3 }) }),
  step('cas', { key, value }),
  step('delete', { key }),
  step('burst', { prefix, value, count: upTo(60) }),
  step('update', { count: upTo(4) }),
  step('read', { prefix, first: key, limit: upTo(40) }),
  step('watch', { prefix }),
  step('lease', { keys: fc.uniqueArray(key, { minLength: 1, maxLength: 6 }), value }),
  step('release', {}),
  step('lock', {}),
  step('slow', {}),
  step('reopen', { snapshot: fc.boolean(), crash: fc.boolean() }),
  step('partition', { key, value }),
  step('replace', {}),
  step('foreign', { isLong: fc.boolean() }),
  step('outdated', { key, value }),
  step('mistype', { wrong: fc.constantFrom<unknown>('2', -1, 2 ** 32 + 1, 1.5, null, NaN) }),
  step('small', { isEveryDisk: fc.boolean() }),
)

export const plans = fc.record({
  seed: upTo(2 ** 30),
  limits: fc.record({
    maxMessageBytes: fc.constantFrom(16_384, 131_072, 2 ** 24),
    maxMessageValues: fc.constantFrom(128, 2_000, 65_536),
  }),
  store: fc.record({
    maxPending: fc.integer({ min: 4, max: 20 }),
    snapshotBytes: fc.constantFrom(5_000, 2 ** 26),
  }),
  steps: fc.array(anyStep, { maxLength: 30, size: 'max' }),
})

export type Plan = typeof plans extends fc.Arbitrary<infer T> ? T : never
export type Step<Type = string> = Extract<Plan['steps'][number], { type: Type }>

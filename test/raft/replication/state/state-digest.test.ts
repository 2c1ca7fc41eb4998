/** The digest of a machine without `hash`. */
import { expect, it } from 'vitest'
import { seededRandom } from '../../../../src/common/base/seeded-random.ts'
import { decodeState, encodeState } from '../../../../src/raft/replication/state/state-bytes.ts'
import {
  COMPARED_BYTES_MAX,
  stateDigest,
} from '../../../../src/raft/replication/state/state-digest.ts'

const LEAVES = [
  ...[undefined, null, true, false, 0, 1, -1, 0.5, NaN, Infinity, 2 ** 53, 1n, 2n ** 60n],
  ...['', '1', 'null', '\0map', 'ü😀', Buffer.from('a'), new Uint8Array(), new Date(1)],
]

/** The same seed gives the same state, with its keys in either order. */
function stateOf(random: () => number, isReversed: boolean, depth = 0): unknown {
  const pick = (count: number) => Math.floor(random() * count)
  const kind = depth === 0 ? pick(4) : depth > 3 ? 4 : pick(7)
  if (kind >= 4) return LEAVES[pick(LEAVES.length)]
  const items = Array.from({ length: pick(5) }, () => stateOf(random, isReversed, depth + 1))
  const entries = items.map((item, at) => [`${at % 2 ? '\0' : 'k'}${at}`, item] as const)
  if (isReversed) entries.reverse()
  if (kind === 0) return items
  if (kind === 1) return Object.assign(Object.create(null), Object.fromEntries(entries))
  return kind === 2 ? new Map(entries) : new Set(entries)
}

it('is the same after a snapshot, and with keys in another order', () => {
  for (let seed = 1; seed <= 300; seed++) {
    const [state, reversed] = [false, true].map((order) => stateOf(seededRandom(seed), order))
    const digest = stateDigest(state)
    expect(digest).toBeTypeOf('number')
    expect(stateDigest(reversed)).toBe(digest)
    expect(stateDigest(decodeState(encodeState(2, state)))).toBe(digest)
  }
})

it('tells states apart', () => {
  const states = [
    ...LEAVES,
    ...[[], {}, new Map(), new Set(), [[]], [0], [0, 0], [1, 2], [2, 1], [[1], 2], [1, [2]]],
    ...[{ a: 1, b: 2 }, { a: 2, b: 1 }, { a: 'b' }, { b: 'a' }, new Map([['a', 'b']])],
    ...Array.from({ length: 1_000 }, (_, ann) => ({ ann, bob: 1_000 - ann })),
  ]
  expect(new Set(states.map(stateDigest)).size).toBe(states.length)
})

it('covers every state up to the limit, and stops reading a larger one', () => {
  const largest = Array.from({ length: COMPARED_BYTES_MAX - 6 }, () => 1)
  expect(encodeState(2, largest)).toHaveLength(COMPARED_BYTES_MAX)
  expect(stateDigest(largest)).toBeTypeOf('number')
  const unread = Object.defineProperty({}, 'a', { enumerable: true, get: () => expect.fail() })
  expect(stateDigest(['x'.repeat(COMPARED_BYTES_MAX), unread])).toBeUndefined()
})

it('lists the keys of a huge object only once', { tags: 'slow' }, () => {
  let listings = 0
  const huge = Object.fromEntries(Array.from({ length: 70_000 }, (_, at) => [at, at]))
  const state = new Proxy(huge, { ownKeys: () => (listings++, Reflect.ownKeys(huge)) })
  expect([stateDigest(state), stateDigest(state), listings]).toEqual([undefined, undefined, 1])
})

it('skips a state that no snapshot could hold', () => {
  const cycle: unknown[] = []
  cycle.push(cycle)
  for (const part of [cycle, () => 1, new Error()]) {
    expect(stateDigest({ part })).toBeUndefined()
  }
})

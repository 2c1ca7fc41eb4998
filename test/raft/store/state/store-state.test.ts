/** The state of a store: what commands do to keys, leases, locks and time. */
import {
  type StoreCommand,
  type StoreWrite,
  isStoreCommand,
} from '../../../../src/raft/store/state/store-command.ts'
import { loadStore, saveStore } from '../../../../src/raft/store/state/store-snapshot.ts'
import { lockKey, plainChange, plainEntry } from '../../../../src/raft/store/state/store-record.ts'
import { readChanges, readPage } from '../../../../src/raft/store/state/store-query.ts'
import { decodeState, encodeState } from '../../../../src/raft/replication/state/state-bytes.ts'
import { StoreState } from '../../../../src/raft/store/state/store-state.ts'
import { beforeEach, describe, expect, it } from 'vitest'
import { EntryList } from '../../../../src/raft/store/state/entry-list.ts'
import { seededRandom } from '../../../../src/common/base/seeded-random.ts'

let state: StoreState
let index = 0
beforeEach(() => {
  state = new StoreState()
  index = 0
  state.apply({ type: 'limits', maxBytes: 1_000, maxLeaseMs: 20_000 }, 0)
})

const run = (command: StoreCommand): unknown => state.apply(command, ++index)
const write = (...then: readonly StoreWrite[]): unknown =>
  run({ type: 'transact', if: [], then, else: [] })
const put = (key: string, value: unknown = 1, lease?: number): StoreWrite => {
  return { type: 'put', key, value, bytes: 10, ...(lease === undefined ? {} : { lease }) }
}
const keysOf = (prefix: string, limit = Infinity): readonly string[] =>
  readPage(state.sorted, 0, { type: 'list', prefix, first: '', limit }, () => true).records.map(
    ({ key }) => key,
  )
const get = (key: string) => state.find(key).map(plainEntry)[0]
function changes(prefix: string, first: number, count = Infinity) {
  const batch = readChanges(state, [prefix], first, () => count-- > 0)
  return batch && { ...batch, changes: batch.records.map(plainChange) }
}
function reloaded(parts: ReturnType<typeof saveStore>): StoreState {
  const copy = new StoreState()
  for (const part of parts) loadStore(copy, decodeState(encodeState(0, part)) as typeof part)
  return copy
}

describe('keys', () => {
  it('have the revisions that made them, and end with a revision of their own', () => {
    expect(write(put('a'), put('b'))).toEqual({ outcome: 'then', revision: 2 })
    write(put('a', 2))
    expect(get('a')).toMatchObject({ value: 2, created: 1, revision: 3 })
    expect(write({ type: 'delete', key: 'a' })).toEqual({ outcome: 'then', revision: 4 })
    expect(write({ type: 'delete', key: 'a' })).toEqual({ outcome: 'then', revision: 4 })
    expect(get('a')).toBeUndefined()
    expect(changes('', 1)?.changes.map(({ type, key }) => `${type} ${key}`)).toEqual([
      'put a',
      'put b',
      'put a',
      'delete a',
    ])
  })

  it('are written together where all conditions hold, and not at all otherwise', () => {
    write(put('a'))
    const transact = (revision: number): unknown =>
      run({
        type: 'transact',
        if: [
          { key: 'a', revision },
          { key: 'none', revision: 0 },
        ],
        then: [put('b'), { type: 'delete', key: 'a' }],
        else: [put('c')],
      })
    expect(transact(7)).toMatchObject({ outcome: 'else' })
    expect(keysOf('')).toEqual(['a', 'c'])
    expect(transact(1)).toMatchObject({ outcome: 'then' })
    expect(keysOf('')).toEqual(['b', 'c'])
  })

  it('are refused as a whole where the store is full; deletions are not', () => {
    const many = Array.from({ length: 95 }, (_, at) => put(`${at}`.padStart(2, '0')))
    expect(write(...many)).toMatchObject({ outcome: 'full' })
    expect(state.revision).toBe(0)
    write(...many.slice(0, 80))
    expect(write(put('more'), put('and more'), put('x'), put('y'))).toMatchObject({
      outcome: 'full',
    })
    expect(write({ type: 'delete', key: '00' })).toMatchObject({ outcome: 'then' })
    expect(state.bytes).toBe(79 * 12)
  })

  it('are listed in order, by prefix, as a plain sort has them', () => {
    const random = seededRandom(5)
    const list = new EntryList<{ key: string; bytes: number }>()
    const entries = new Map<string, { key: string; bytes: number }>()
    let saved: readonly unknown[] = []
    let expected = ''
    for (let count = 0; count < 8_000; count++) {
      const key = `${Math.floor(random() * 3_000)}`
      if (random() < 0.4 && entries.delete(key)) list.remove(key)
      else {
        const entry = { key, bytes: Math.floor(random() * 9_000) }
        entries.set(key, entry)
        list.set(entry)
      }
      if (count !== 5_000) continue
      saved = list.pin().parts()
      expected = JSON.stringify(saved.flat())
    }
    const sorted = [...entries.values()].sort((a, b) => (a.key < b.key ? -1 : 1))
    expect([...list.from('')]).toEqual(sorted)
    for (const first of ['2', '25', '2999', '9999']) {
      expect([...list.from(first)]).toEqual(sorted.filter(({ key }) => key >= first))
    }
    expect(JSON.stringify(saved.flat())).toBe(expected)
    const sizes = list
      .pin()
      .parts()
      .map((part) => part.reduce((sum, { bytes }) => sum + bytes, 0))
    expect(Math.max(...sizes)).toBeLessThan(300_000)
  })
})

describe('leases', () => {
  const time = (atMs: number, leader = 1): unknown => run({ type: 'time', leader, atMs })
  const grant = (ttlMs: number): number => run({ type: 'grant', ttlMs }) as number

  it('end their keys when their time is over, by the clock in the log', () => {
    const lease = grant(1_000)
    write(put('a', 1, lease), put('b', 1))
    time(200)
    time(500)
    time(1_400)
    expect(keysOf('')).toEqual(['a', 'b'])
    time(1_500)
    expect(keysOf('')).toEqual(['b'])
    expect(run({ type: 'renew', lease })).toBe(false)
    expect(write(put('a', 1, lease))).toMatchObject({ outcome: 'no-lease' })
  })

  it('last longer where they are renewed; a late clock takes none of their time', () => {
    const lease = grant(1_000)
    time(500)
    expect(run({ type: 'renew', lease })).toBe(true)
    time(1_400)
    time(1_500)
    time(2_499)
    expect(run({ type: 'renew', lease })).toBe(true)
    time(10_000)
    time(10_000)
    expect(state.hasLeases).toBe(true)
    time(11_000)
    expect(state.hasLeases).toBe(false)
  })

  it('lose no time by a new leader, whose clock shows something else, nor by a former one', () => {
    grant(1_000)
    time(100)
    time(200)
    time(90_000, 2)
    time(90_900, 2)
    time(1_300, 1)
    expect(state.hasLeases).toBe(true)
    time(91_000, 2)
    expect(state.hasLeases).toBe(false)
  })

  it('let go of a key that is written without them', () => {
    const lease = grant(1_000)
    write(put('a', 1, lease))
    write(put('a', 2))
    run({ type: 'revoke', lease })
    expect(keysOf('')).toEqual(['a'])
  })
})

describe('limits', () => {
  it('refuse a lease that is too long, and say what there could be', () => {
    expect(run({ type: 'grant', ttlMs: 20_001 })).toEqual({ maxLeaseMs: 20_000 })
    expect(run({ type: 'lock', name: 'x', ttlMs: Infinity })).toEqual({ maxLeaseMs: 20_000 })
    expect(state.hasLeases).toBe(false)
  })

  it('forget changes, the oldest first, by their number and by their size', () => {
    for (let count = 0; count < 11_500; count++) write({ type: 'delete', key: 'none' }, put('a'))
    expect(changes('', 1)).toBeUndefined()
    expect(changes('', 1_500)?.changes.length).toBe(10_001)
    expect(changes('', 1_500, 5)).toMatchObject({ next: 1_505 })
    run({ type: 'limits', maxBytes: Infinity, maxLeaseMs: 0 })
    for (let count = 0; count < 70; count++) write({ ...put('a'), bytes: 2 ** 20 } as StoreWrite)
    expect(changes('', 11_500)).toBeUndefined()
    expect(changes('', state.revision)?.changes).toHaveLength(1)
  })
})

describe('a command', () => {
  it('differs from what other programs may send', () => {
    const transact = { type: 'transact', if: [], then: [put('a', 1, 5)], else: [] }
    const commands = [
      transact,
      { type: 'grant', ttlMs: 5 },
      { type: 'revoke', lease: 7 },
      { type: 'lock', name: 'x', ttlMs: 1 },
    ]
    expect(commands.map(isStoreCommand)).toEqual([true, true, true, true])
    const others = [
      null,
      'grant',
      { type: 'other' },
      { type: 'grant' },
      { type: 'grant', ttlMs: -1 },
      { type: 'renew', lease: 0.5 },
      { type: 'lock', name: 7, ttlMs: 1 },
      { ...transact, then: undefined },
      { ...transact, then: [{ type: 'put', key: 7, bytes: 1 }] },
      { ...transact, if: [{ key: 'a' }] },
    ]
    expect(others.filter(isStoreCommand)).toEqual([])
  })
})

describe('a lock', () => {
  const lock = (ttlMs = 1_000): number => run({ type: 'lock', name: 'x', ttlMs }) as number
  const holder = (): unknown => get(lockKey('x'))?.value

  it('goes from one lease to the next, with larger tokens', () => {
    const [first, second, third] = [lock(), lock(), lock()]
    const tokens: unknown[] = []
    for (const lease of [first, second, third]) {
      expect(holder()).toBe(lease)
      tokens.push(get(lockKey('x'))?.revision)
      run({ type: 'revoke', lease })
    }
    expect(tokens).toEqual([1, 2, 3])
    expect(holder()).toBeUndefined()
    expect(keysOf('')).toEqual([])
  })

  it('is free once its holder has expired; one that waited in vain is skipped', () => {
    lock(1_000)
    lock(1_000)
    const last = lock(9_000)
    for (const atMs of [0, 0, 1_000]) run({ type: 'time', leader: 1, atMs })
    expect(holder()).toBe(last)
  })
})

describe('a snapshot', () => {
  it.each([1, 2])('of version %i gives the same state and the same later results', (version) => {
    const random = seededRandom(9)
    const next = (): StoreCommand => {
      const key = `${Math.floor(random() * 20)}`
      const lease = Math.floor(random() * index)
      const kind = random()
      if (kind < 0.5) {
        const condition = random() < 0.3 ? [{ key, revision: Math.floor(random() * 9) }] : []
        const then = [random() < 0.7 ? put(key, index) : ({ type: 'delete', key } as const)]
        return { type: 'transact', if: condition, then, else: [put('else')] }
      }
      if (kind < 0.6) return { type: 'grant', ttlMs: random() * 100 }
      if (kind < 0.7) return { type: 'lock', name: key, ttlMs: random() * 100 }
      if (kind < 0.8) return { type: 'time', leader: 1, atMs: index * 5 }
      return { type: kind < 0.9 ? 'renew' : 'revoke', lease }
    }
    for (let count = 0; count < 500; count++) run(next())
    const { hash } = state
    const saved = saveStore(state, version)
    const text = JSON.stringify(saved)
    for (let count = 0; count < 50; count++) run(next())
    expect(JSON.stringify(saved)).toBe(text)
    expect(reloaded(saved).hash).toBe(hash)
    const copy = reloaded(saveStore(state, version))
    for (let count = 0; count < 500; count++) {
      const command = next()
      expect(copy.apply(command, index + 1)).toEqual(run(command))
    }
    expect(JSON.stringify(saveStore(copy, 1))).toBe(JSON.stringify(saveStore(state, 1)))
    expect(copy.hash).toBe(state.hash)
    expect(copy.hash).not.toBe(0)
  })
})

describe('versions', () => {
  it.each([
    [1, ['b', 'a']],
    [2, ['a', 'b']],
  ])("%i deletes a lease's keys as %j", (version, keys) => {
    const lease = run({ type: 'grant', ttlMs: 1 }) as number
    write(put('b', 1, lease), put('a', 1, lease))
    state.apply({ type: 'revoke', lease }, ++index, version)
    expect(changes('', 3)?.changes.map(({ key }) => key)).toEqual(keys)
  })

  it('2 gains no room from deleting one key twice', () => {
    write({ ...put('a'), bytes: 900 } as StoreWrite)
    const remove = { type: 'delete', key: 'a' } as const
    const large = { ...put('b'), bytes: 1_500 } as StoreWrite
    expect(write(remove, remove, large)).toMatchObject({ outcome: 'full' })
  })

  it('1 loads a value into which a reader has put a Set', () => {
    const entry = { key: 'a', value: { seen: new Set([1]) }, created: 1, revision: 1, bytes: 2 }
    state = reloaded([{ type: 'entries', entries: [entry] }])
    expect(get('a')?.value).toEqual({ seen: [1] })
  })
})

describe('the digest', () => {
  const large = (at: number) => new Uint8Array(5_001).fill(1, at, at + 1)
  it.each<[string, (n: number) => unknown]>([
    ['a value', (n) => write(put('a', { n }))],
    ['one byte of a large value', (n) => write(put('a', large(4_999 + n)))],
    ['a value in the history', (n) => write(put('a', n), put('a', 7))],
    ['a lease', (n) => state.apply({ type: 'grant', ttlMs: 1 + n }, 1)],
    ['a limit', (n) => run({ type: 'limits', maxBytes: n, maxLeaseMs: 1 })],
  ])('differs with %s', (_, change) => {
    const [one, same, other] = [0, 0, 1].map((n) => {
      state = new StoreState()
      change(n)
      return state.hash
    })
    expect([one === same, one === other]).toEqual([true, false])
  })
})

describe('compacted changes', () => {
  const churn = () => {
    for (let at = 0; at < 12_000; at++) write(put(`busy/${at % 9}`))
  }

  it('end only the watches of their prefixes, also after a snapshot', () => {
    write(put('config/a'), { type: 'delete', key: 'config/a' })
    churn()
    write(put('config/b'))
    state = reloaded(saveStore(state, 2))
    expect(changes('config/', 3)?.changes).toMatchObject([{ key: 'config/b' }])
    expect([changes('config/', 2), changes('busy/', 3)]).toEqual([undefined, undefined])
  })

  it('stay while a reader needs them, outside the digest', () => {
    state.history.neededFrom = () => 1
    churn()
    expect(changes('', 1)?.changes).toHaveLength(12_000)
    expect(reloaded(saveStore(state, 2)).hash).toBe(state.hash)
    state.history.neededFrom = () => Infinity
    state.history.release()
    expect(changes('', 1)).toBeUndefined()
  })
})

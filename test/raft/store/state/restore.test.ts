import { expect, it } from 'vitest'
import { seededRandom } from '../../../../src/common/base/seeded-random.ts'
import type { StoreCommand } from '../../../../src/raft/store/state/store-command.ts'
import { plainEntry } from '../../../../src/raft/store/state/store-record.ts'
import { readChanges } from '../../../../src/raft/store/state/store-query.ts'
import { loadStore, saveStore } from '../../../../src/raft/store/state/store-snapshot.ts'
import { StoreState } from '../../../../src/raft/store/state/store-state.ts'

const begin = (floor: number) => ({ type: 'restore-begin', floor, ttlMs: 1_000 }) as const

it.each([1, 2, 3, 4, 5])(
  'matches a map, also at a replica that loads snapshots: seed %i', { tags: 'slow' },
  (seed) => {
    const random = seededRandom(seed)
    const below = (limit: number) => Math.floor(random() * limit)
    const state = new StoreState()
    state.history.neededFrom = () => 1
    let reloaded = new StoreState()
    const model = new Map<string, unknown>()
    let staged: Map<string, number> | undefined
    let lease = 0
    for (let index = 1; index <= 400; index++) {
      const apply = (command: StoreCommand) =>
        expect(reloaded.apply(command, index)).toEqual(state.apply(command, index))
      const [key, value, kind] = [`k${below(8)}`, below(100), below(12)]
      if (kind === 0) {
        apply(begin(below(2) * index * 1e12))
        staged = new Map()
        lease = index
      } else if (kind <= 2) {
        apply({ type: kind === 1 ? 'restore-commit' : 'revoke', lease })
        if (kind === 1) staged?.forEach((one, name) => model.set(name, one))
        staged = undefined
      } else if (kind <= 6) {
        apply({ type: 'restore-keys', lease, keys: [key], values: [Uint8Array.of(value)] })
        staged?.set(key, value)
      } else if (kind <= 10) {
        const type = kind <= 8 ? 'put' : 'delete'
        apply({ type: 'transact', if: [], then: [{ type, key, value, bytes: 1 }], else: [] })
        if (type === 'put') model.set(key, value)
        else model.delete(key)
      } else {
        const parts = saveStore(reloaded, 2)
        reloaded = new StoreState()
        for (const part of parts) loadStore(reloaded, part)
      }
      expect(
        new Map([...state.sorted.from('')].map((one) => [one.key, plainEntry(one).value])),
      ).toEqual(model)
      expect(state.find(key).map(plainEntry)[0]?.value).toBe(model.get(key))
      expect([state.bytes, state.hash]).toEqual([3 * model.size, reloaded.hash])
    }
    const watched = new Map()
    let revision = 0
    for (const change of readChanges(state, [''], 1, () => true)!.records) {
      expect(change.revision).toBeGreaterThan(revision)
      revision = change.revision
      if (change.value === undefined) watched.delete(change.key)
      else watched.set(change.key, plainEntry(change).value)
    }
    expect(watched).toEqual(model)
  },
)

it('drops a restore that another one follows, or that falls silent', () => {
  const state = new StoreState()
  state.apply(begin(100), 1)
  state.apply(begin(100), 2)
  expect(state.apply({ type: 'restore-commit', lease: 1 }, 3)).toEqual({
    outcome: 'no-lease',
    revision: 0,
  })
  expect(state.staged?.lease).toBe(2)
  for (const atMs of [0, 500, 1_500]) state.apply({ type: 'time', leader: 1, atMs }, 4)
  expect([state.staged, state.hasLeases]).toEqual([undefined, false])
})

it('ignores a restore at version 1, so that a stored log keeps its meaning', () => {
  const state = new StoreState()
  state.apply(begin(100), 1, 1)
  state.apply({ type: 'restore-commit', lease: 1 }, 2, 1)
  expect(state.hash).toBe(new StoreState().hash)
})

/** A store converts nothing, although the messages of its clients do. */
import { type Observable, defer } from 'rxjs'
import { expect, it } from 'vitest'
import { connectStore } from '../../../src/raft.ts'
import { withGroup } from './simulated-group.ts'

const CUT = 'a\ud83c'
const REPAIRED = CUT.toWellFormed()

it.each([
  ['a member', 1],
  ['a client', 5],
])('%s refuses class instances and cut text, and touches no other key', (_, pid) =>
  withGroup({}, (group) => {
    const { revision } = group.call(pid, (store) => store.put(REPAIRED, 1))
    const store = group.stores.get(pid)!
    const writes: (() => Observable<unknown>)[] = [
      () => store.put('b', new (class User { name = 'ann' })()),
      () => store.put('b', new URL('https://example.com/')),
      () => store.put('b', CUT),
      () => store.put(CUT, 2),
      () => store.delete(CUT),
      () => store.deletePrefix(CUT),
      () => store.cas(CUT, { ifRevision: revision }, 2),
      () => store.lock(CUT, { ttlMs: 1_000 }),
    ]
    for (const write of writes)
      expect(() => group.call(pid, () => defer(write))).toThrow(expect.objectContaining({ code: 'INVALID_ARGUMENT' }))

    const reads = [
      group.record(pid, () => store.get(CUT)),
      group.record(pid, () => store.list(CUT)),
      group.record(pid, () => store.view(CUT).list('')),
      group.record(pid, () => store.watch(CUT, { from: 1 })),
      group.record(pid, () => store.update(CUT, () => 2)),
    ]
    const from = group.record(pid, () => store.list('', { first: CUT }))
    group.world.run(1_000)
    expect(reads.flatMap(({ values }) => values.flat()).filter(Boolean)).toEqual([])
    if (pid === 5) expect([...reads, from].map(({ error }) => error?.code)).toEqual(Array(6).fill('NOT_DELIVERED'))
    expect(group.call(pid, () => store.list(''))).toMatchObject([{ key: REPAIRED, value: 1, revision }])
  }),
)

it('a client refuses a group with a cut name', () =>
  withGroup({}, ({ world }) => {
    expect(() => connectStore(world.node(5), { group: CUT, members: [1] })).toThrow('group: expected well-formed')
  }))

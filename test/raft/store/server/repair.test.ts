/** What the watchers of a replica see when it is repaired. */
import { expect, it } from 'vitest'
import type { StoreReplica } from '../../../../src/raft/store/server/store-machine.ts'
import { withGroup } from '../simulated-group.ts'

it.each(['leader', 'follower'])('watchMap and watchAll of a repaired %s start over', { tags: 'slow' }, (role) => {
  withGroup({}, (group) => {
    const pid = role === 'leader' ? group.leader : (group.leader % 3) + 1
    group.call(pid, (store) => store.put('a', 1))
    const { state } = group.stores.get(pid)!.replica as unknown as StoreReplica
    state.apply({ type: 'transact', if: [], then: [{ type: 'delete', key: 'a' }], else: [] }, 0)
    const events = group.record(pid, (store) => store.replica.events)
    const maps = group.record(pid, (store) => store.watchMap())
    const updates = group.record(pid, (store) => store.watchAll(''))
    const changes = group.record(pid, (store) => store.watch(''))
    group.until('a repair', () => events.values.some(({ type }) => type === 'state-repaired'))
    group.world.run(2_000)
    group.call(pid, (store) => store.put('b', 2))
    group.world.run(500)
    expect(maps.values.map((map) => Object.fromEntries(map))).toEqual([
      {},
      { a: 1 },
      { a: 1, b: 2 },
    ])
    expect(updates.values.map(({ type }) => type)).toEqual(['state', 'state', 'changes'])
    expect(changes.error).toMatchObject({ code: 'REVISION_COMPACTED' })
  })
})

it('refreshes the clients that watch at a repaired replica', () => {
  withGroup({}, (group) => {
    const pid = (group.leader % 3) + 1
    group.call(pid, (store) => store.put('a', 1))
    const { state } = group.stores.get(pid)!.replica as unknown as StoreReplica
    state.apply({ type: 'transact', if: [], then: [{ type: 'delete', key: 'a' }], else: [] }, 0)
    group.close(5)
    group.open(5, [pid])
    const events = group.record(pid, (store) => store.replica.events)
    const maps = group.record(5, (store) => store.watchMap())
    const changes = group.record(5, (store) => store.watch(''))
    group.until('a repair', () => events.values.some(({ type }) => type === 'state-repaired'))
    group.world.run(2_000)
    group.call(pid, (store) => store.put('b', 2))
    group.world.run(500)
    expect(maps.values.map((map) => Object.fromEntries(map))).toEqual([
      {},
      { a: 1 },
      { a: 1, b: 2 },
    ])
    expect(changes.error).toMatchObject({ code: 'REVISION_COMPACTED' })
  })
})

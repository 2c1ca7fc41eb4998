/** A store's version, and the leases of keys that are rewritten. */
import { type Observable, concatMap, mergeMap, range } from 'rxjs'
import { expect, it } from 'vitest'
import { type Store, openStore, updateOnce } from '../../../src/raft.ts'
import type { StoreReplica } from '../../../src/raft/store/server/store-machine.ts'
import { simStorage } from '../../../src/testing.ts'
import { allowWarnings } from '../../support/warnings.ts'
import { type SimulatedGroup, withGroup } from './simulated-group.ts'

const WEEK_MS = 7 * 86_400_000
const ELEVEN_MINUTES_MS = 660_000
const RAISED = { store: { maxLeaseMs: WEEK_MS } }
const LONG = { tags: ['slow', 'simulation'] }

const replicaAt = (group: SimulatedGroup, pid: number) =>
  group.stores.get(pid)!.replica as StoreReplica
const versionsOf = (group: SimulatedGroup) =>
  group.members.map((pid) => replicaAt(group, pid).version)
const leasesOf = (group: SimulatedGroup) =>
  group.members.map((pid) => replicaAt(group, pid).state.leases.size)

function restart(group: SimulatedGroup, pid: number, maxLeaseMs?: number): void {
  const { world, members, stores } = group
  world.crash(pid)
  world.restart(pid)
  world.as(pid, (node, local) => {
    stores.set(
      pid,
      openStore(node, { group: 's', members, storage: simStorage(local), maxLeaseMs }),
    )
  })
  group.call(pid, (store) => store.get('none'))
}

function leadAt(group: SimulatedGroup, pid: number): void {
  group.call(pid, (store) => store.replica.transfer(pid))
  group.world.run(2_000)
}

it.each([undefined, 600_000, WEEK_MS])('a store with a maxLeaseMs of %s has version 4', (maxLeaseMs) =>
  withGroup({ store: { maxLeaseMs } }, (group) => {
    group.world.run(2_000)
    expect(versionsOf(group)).toEqual([4, 4, 4])
  }),
)

it('a lower maxLeaseMs refuses new keys, and keeps the existing ones', () =>
  withGroup({}, (group) => {
    group.call(5, (store) => store.put('session', 1, { ttlMs: WEEK_MS }))
    restart(group, 2, 600_000)
    leadAt(group, 2)
    expect(() => group.call(5, (store) => store.put('a', 1, { ttlMs: WEEK_MS }))).toThrow('maxLeaseMs')
    expect(group.call(2, (store) => store.get('session'))?.value).toBe(1)
  }))

it(
  'eleven minutes after any kind of write, only the leases of keys and of lease() are left',
  LONG,
  () =>
    withGroup(RAISED, (group) => {
      const writes: ((store: Store, ttlMs: number) => Observable<unknown>)[] = [
        (store, ttlMs) => store.put('put', 1, { ttlMs }),
        (store, ttlMs) => store.cas('put', { ifRevision: 0 }, 1, { ttlMs }),
        (store, ttlMs) => store.update('update', () => 1, { ttlMs }),
        (store) => store.delete('update'),
        (store, markerTtlMs) =>
          updateOnce(store, { key: 'once', requestId: 'id', markerTtlMs }, () => 1),
        (store) => store.deletePrefix('done/'),
      ]
      const held = group.record(6, (store) => store.lease(WEEK_MS))
      for (let round = 0; round < 10; round++) {
        for (const [at, write] of writes.entries())
          group.call(5, (store) => write(store, WEEK_MS - 10 * round - at))
      }
      expect(leasesOf(group)).toEqual([41, 41, 41])
      group.world.run(ELEVEN_MINUTES_MS)
      expect(leasesOf(group)).toEqual([2, 2, 2])
      group.call(6, (store) => store.put('leased', 1, { lease: held.values[0] }))
      const { lease } = group.call(5, (store) => store.get('put'))!
      const updates = group.record(5, (store) =>
        range(3).pipe(concatMap((n) => store.update('put', () => n))),
      )
      group.world.run(2_000)
      expect(updates.error).toBeUndefined()
      expect(group.call(5, (store) => store.get('put'))).toMatchObject({ value: 2, lease })
    }),
)

it(
  'writes that stall for eleven minutes during their grant keep their order, and succeed',
  LONG,
  () =>
    withGroup(RAISED, (group) => {
      allowWarnings(/store "s"/)
      const { world } = group
      group.call(5, (store) => store.put('other', 0))
      const writes = [1, 2].map((value) =>
        group.record(5, (store) => store.put('a', value, { ttlMs: WEEK_MS })),
      )
      world.runUntil(() => leasesOf(group).includes(1), 1_000)
      world.pause(5)
      world.run(ELEVEN_MINUTES_MS)
      expect(leasesOf(group)).toEqual([0, 0, 0])
      world.resume(5)
      group.until('the writes', () => writes.every(({ hasEnded }) => hasEnded))
      expect(writes.map(({ error }) => error)).toEqual([undefined, undefined])
      expect(group.call(6, (store) => store.get('a'))?.value).toBe(2)
    }),
)

it.each([
  [999, true],
  [1_000, false],
])(
  'after a burst with %i different ttlMs, a write shares the first lease: %s',
  { tags: 'slow' },
  (count, isShared) =>
    withGroup({ ...RAISED, unchecked: true }, (group) => {
      const writes = group.record(5, (store) =>
        range(count + 1).pipe(
          mergeMap((n) => store.put(`${n}`, n, { ttlMs: WEEK_MS - (n % count) })),
        ),
      )
      group.until('the writes', () => writes.hasEnded)
      const [first, last] = [0, count].map(
        (n) => group.call(5, (store) => store.get(`${n}`))!.lease,
      )
      expect(first === last).toBe(isShared)
    }),
)

it(
  'put takes the lease of an old key that was just deleted, as when a session is renamed',
  LONG,
  () =>
    withGroup(RAISED, (group) => {
      group.call(5, (store) => store.put('old', 1, { ttlMs: WEEK_MS }))
      group.world.run(ELEVEN_MINUTES_MS)
      const lease = group.call(5, (store) => store.get('old'))!.lease!
      group.call(5, (store) => store.delete('old'))
      group.world.run(2_000)
      group.call(5, (store) => store.put('new', 1, { lease: { lease } }))
      expect(group.call(6, (store) => store.get('new'))).toMatchObject({ lease })
    }),
)

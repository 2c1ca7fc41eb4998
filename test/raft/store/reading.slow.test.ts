/** Whatever a store has accepted can be listed and watched, at any size and under faults. */
// @module-tag simulation
import * as rx from 'rxjs'
import { describe, expect, it, vi } from 'vitest'
import { type SimulatedGroup, withGroup } from './simulated-group.ts'
import { type Lease, connectStore } from '../../../src/raft.ts'
import { Pins } from '../../../src/raft/store/server/pins.ts'
import { StoreState } from '../../../src/raft/store/state/store-state.ts'
import { groupChannel, servicesOf } from '../../../src/common/ports/node-services.ts'
import { request } from '../../../src/index.ts'
import { storeRequests, unpackReply } from '../../../src/raft/store/client/shared/store-requests.ts'
import { unpackRecords } from '../../../src/raft/store/state/store-record.ts'

const SMALL = { maxMessageBytes: 16_384, maxMessageValues: 100 }
const times = <T>(length: number, make: (at: number) => T) =>
  Array.from({ length }, (_, at) => make(at))

function fill(group: SimulatedGroup, count: number, value: unknown = 1, lease?: Lease) {
  const batch = (n: number) => times(100, (at) => ({ put: `k/${100 * n + at}`, value, lease }))
  group.call(1, (store) =>
    rx.forkJoin(times(count / 100, (n) => store.transact({ then: batch(n) }))),
  )
}

describe('a client', () => {
  it('lists, watches and gets 7,000 keys', () => {
    withGroup({}, (group) => {
      fill(group, 7_000)
      expect(group.call(5, (store) => store.list('k/'))).toHaveLength(7_000)
      expect(group.call(5, (store) => store.watchMap('k/')).size).toBe(7_000)
      const last = group.call(5, (store) => store.watch('k/', { from: 1 }).pipe(rx.skip(6_999)))
      expect(last.revision).toBe(7_000)
      const got = group.call(5, (store) => rx.forkJoin(times(7_000, (at) => store.get(`k/${at}`))))
      expect(got.map((entry) => entry?.key)).toEqual(times(7_000, (at) => `k/${at}`))
    })
  })

  it('reads the largest value that small messages can write; a larger call fails alone', () => {
    withGroup({ limits: SMALL }, (group) => {
      const key = (at: number) => `${at}`.padStart(1_024, '0')
      const puts = times(60, (at) =>
        group.record(5, (store) => store.put(key(at), 'x'.repeat(14_400 + 16 * at))),
      )
      group.until('the writes', () => puts.every(({ hasEnded }) => hasEnded))
      expect(new Set(puts.map(({ error }) => error?.code))).toEqual(
        new Set([undefined, 'INVALID_ARGUMENT']),
      )
      const accepted = puts.filter(({ error }) => error === undefined).length
      const unsendable = group.record(6, (store) => store.get('\ud800'))
      expect(group.call(6, (store) => store.list(''))).toHaveLength(accepted)
      group.call(6, (store) => store.watch('', { from: 1 }).pipe(rx.skip(accepted - 1)))
      expect(unsendable.error?.code).toBe('NOT_DELIVERED')
    })
  })

  it('writes a burst that needs many small messages, and refuses a huge transaction', () => {
    withGroup({ limits: { maxMessageBytes: 128 * 1024 } }, (group) => {
      group.call(1, (store) => rx.forkJoin(times(500, (at) => store.put(`${at}`, 'x'.repeat(256)))))
      const then = ['a', 'b'].map((put) => ({ put, value: new Uint8Array(600_000) }))
      expect(() => group.call(5, (store) => store.transact({ then }))).toThrow(/expected up to/)
      expect(group.call(5, (store) => store.put('a', 1)).revision).toBe(501)
    })
  })

  it('lists one revision under writes, with more listings than pins and a member lost', () => {
    withGroup({ limits: SMALL }, (group) => {
      fill(group, 1_000)
      const { leader } = group
      const both = (value: number) => ['k/0', 'k/999'].map((put) => ({ put, value }))
      group.record((leader % 3) + 1, (store) =>
        rx.interval(10).pipe(rx.exhaustMap((n) => store.transact({ then: both(n) }))),
      )
      group.world.inject('delay 20ms *>5')
      const lists = times(
        20,
        () => (group.world.run(10), group.record(5, (store) => store.list('k/'))),
      )
      group.world.run(300)
      group.world.crash(leader)
      for (const entries of lists.map((seen) => group.first(seen))) {
        expect([entries.length, entries[0]?.value]).toEqual([1_000, entries.at(-1)?.value])
      }
    })
  })

  it('lists over a slow link', () => {
    withGroup({}, (group) => {
      fill(group, 1_000, 'x'.repeat(1_000))
      group.world.inject('bandwidth 100000 *>5')
      expect(group.call(5, (store) => store.list(''))).toHaveLength(1_000)
    })
  })

  it('can ask for changes without `prefix` and `last`, which the next release drops', () => {
    withGroup({}, (group) => {
      fill(group, 100)
      const channel = groupChannel(group.world.node(5), 'store', 's')
      const value = { type: 'changes', prefixes: ['k/99'], first: 1, wait: false, client: [65_536, undefined, 65_536, 1_000] } as const
      const { msg } = group.call(5, () => request(channel, 1, storeRequests('s'), value))
      expect(unpackRecords(unpackReply(msg.packed!).changes![0])).toMatchObject([{ key: 'k/99' }])
    })
  })

  it.each(['cut', 'pause', 'remove'])('leaves a leader or follower within 5 s of a %s', (fault) => {
    for (let seed = 1; seed <= 8; seed++) {
      withGroup({ seed }, (group) => {
        const pid = seed % 2 === 0 ? group.leader : (group.leader % 3) + 1
        const [a, b] = group.members.filter((one) => one !== pid) as [number, number]
        group.open(5, [pid])
        const watch = group.record(5, (store) => store.watch(''))
        group.world.run(137 * seed)
        if (fault === 'remove') group.call(a, (store) => store.replica.change({ remove: [pid] }))
        else
          group.world.inject(fault === 'cut' ? `cut ${pid}-${a}; cut ${pid}-${b}` : `pause ${pid}`)
        group.record(a, (store) => store.put('a', 1))
        expect(group.first(watch, 'the change', 5_000).key).toBe('a')
      })
    }
  })

  it('is served by stores that were reopened on their nodes', () => {
    withGroup({}, (group) => {
      for (const pid of group.members) {
        group.close(pid)
        group.world.run(1_500)
        group.open(pid)
        group.call(pid, (store) => store.put('a', pid))
      }
      expect(group.call(5, (store) => store.get('a'))?.value).toBe(3)
    })
  })

  it('finds a group that has moved while it was idle', () => {
    withGroup({}, (group) => {
      group.call(5, (store) => store.put('a', 1))
      group.open(4, [1, 2, 3, 4])
      const add = [group.world.node(1).peers.value.get(4)!]
      group.call(1, (store) => store.replica.change({ add }))
      const removed = group.record(1, (store) => store.watch(''))
      group.call(4, (store) => store.replica.change({ remove: [1, 2, 3] }))
      group.world.run(5_000)
      expect(removed.error?.code).toBe('REPLICA_REMOVED')
      for (const pid of [1, 2, 3]) group.world.crash(pid)
      expect(group.call(5, (store) => store.get('a'))?.value).toBe(1)
    })
  })

  it('fails every call once the group was founded anew', () => {
    withGroup({ unchecked: true }, (group) => {
      const held = [group.record(5, (s) => s.lease(600_000)), group.record(5, (s) => s.watch(''))]
      group.world.run(500)
      for (const pid of group.members) group.world.inject(`crash ${pid}; disk ${pid} wipe`)
      const write = group.record(5, (store) => store.put('a', 1))
      for (const pid of group.members) {
        group.world.restart(pid)
        group.world.run(10)
        group.open(pid)
      }
      group.world.run(8_000)
      const later = [group.record(5, (s) => s.get('a')), group.record(5, (s) => s.put('a', 1))]
      expect(group.call(6, (store) => store.list(''))).toEqual([])
      for (const { error } of [...held, write, ...later]) expect(error?.code).toBe('GROUP_REPLACED')
    })
  })

  it('reads locally from a cut-off member only if no other serves', () => {
    withGroup({}, (group) => {
      group.open(5, [3])
      const read = () => group.call(5, (store) => store.get('a', { read: 'local' }))?.value
      group.call(3, (store) => store.put('a', 'old'))
      group.world.inject('cut 3-1; cut 3-2')
      group.call(1, (store) => store.put('a', 'new'))
      group.world.run(5_000)
      expect(read()).toBe('new')
      group.world.inject('crash 1; crash 2')
      expect(read()).toBe('old')
    })
  })

  it.each([
    [{ group: 'misspelt', members: [1, 2, 3] }, /is it running a group with this name/],
    [{ group: 's', members: [77] }, /77 is not a peer of this node/],
  ])('warns once after 5 s with %j, and keeps waiting', (options, reason) => {
    withGroup({}, (group) => {
      const { warn } = Object.assign(servicesOf(group.world.node(5))!, { warn: vi.fn() })
      const seen = group.record(5, () => connectStore(group.world.node(5), options).get('a'))
      const counts = [4_900, 200, 20_000].map((ms) => (group.world.run(ms), warn.mock.calls.length))
      expect([counts, seen.hasEnded]).toEqual([[0, 1, 1], false])
      expect(warn.mock.calls[0]?.[0]).toMatch(reason)
    })
  })
})

describe.each([
  ['a replica', 2],
  ['a client', 5],
])('at %s', (_, pid) => {
  it('values share no memory with the store, nor with other readers', () => {
    withGroup({}, (group) => {
      const make = () => ({ items: ['a'], bytes: new Uint8Array(50_000) })
      const edit = (value: unknown) => {
        const { items, bytes } = value as ReturnType<typeof make>
        bytes.fill(items.push('never written'))
      }
      const value = make()
      const watches = times(2, () =>
        group.record(pid, (store) => store.watchMap().pipe(rx.filter(({ size }) => size > 0))),
      )
      const put = group.record(pid, (store) => store.put('a', value))
      edit(value)
      group.first(put)
      edit(group.call(pid, (store) => store.get('a'))?.value)
      edit(group.first(watches[0]!).get('a'))
      expect(group.first(watches[1]!).get('a')).toEqual(make())
      expect(group.call(pid, (store) => store.get('a'))?.value).toEqual(make())
    })
  })

  it('a watch sees the write that follows its subscription', () => {
    withGroup({}, (group) => {
      group.world.inject('delay 1..30ms')
      const watches = times(100, (at) => {
        group.world.run(3)
        return group.record(pid, (store) => rx.zip(store.watch(`${at}/`), store.put(`${at}/`, 1)))
      })
      group.world.run(3_000)
      expect(watches.filter(({ values }) => values.length !== 1)).toEqual([])
    })
  })

  it('a quiet watch outlives compaction and the busy watch beside it', () => {
    withGroup({ store: { snapshotBytes: 50_000 } }, (group) => {
      const quiet = group.record(pid, (store) => store.watch('config/'))
      const busy = group.record(pid, (store) => store.watchMap('k/'))
      group.world.run(500)
      group.world.partition(
        [1, 2, 3].filter((one) => one !== pid),
        [pid],
      )
      group.world.run(20_000)
      fill(group, 12_000)
      group.call(1, (store) => store.put('config/a', 1))
      group.world.heal()
      expect(group.first(quiet)).toMatchObject({ key: 'config/a' })
      group.until('the map', () => busy.values.at(-1)?.size === 12_000)
      expect(group.call(pid, (s) => s.watch('config/', { from: 1 })).revision).toBe(12_001)
    })
  })

  it('the end of a large lease is one update, and watch marks its last change', () => {
    withGroup({ limits: SMALL }, (group) => {
      const held = group.record(1, (store) => store.lease(60_000))
      fill(group, 12_000, 1, group.first(held))
      const maps = group.record(pid, (store) => store.watchMap('k/'))
      const changes = group.record(pid, (store) => store.watch('k/1'))
      group.first(maps)
      held.stop()
      group.world.run(2_000)
      expect(maps.values.map((one) => [one.size, [...one].length, one.get('k/7')])).toEqual([
        [12_000, 12_000, 1],
        [0, 0, undefined],
      ])
      expect(changes.values.map(({ hasMore }) => hasMore)).toEqual([
        ...times(3_110, () => true),
        undefined,
      ])
    })
  })
})

it('10,000 watchers of one client share their requests, and cause no dead letter', () => {
  withGroup({}, (group) => {
    const seen = group.record(5, (store) =>
      rx.range(0, 10_000).pipe(rx.mergeMap((at) => store.watch(`w/${at}/`))),
    )
    group.call(5, (store) => store.put('w/77/a', 1))
    group.world.run(3_000)
    expect(seen.values.map(({ key }) => key)).toEqual(['w/77/a'])
    expect(group.world.node(5).stats().sent).toBeLessThan(50)
    expect([1, 2, 3, 5].map((pid) => group.world.node(pid).stats().dead)).toEqual([0, 0, 0, 0])
  })
})

it('pins are bounded in count, idle time and age', () => {
  const pins = new Pins()
  const add = (revision: number, nowMs: number) =>
    pins.add(Object.assign(new StoreState(), { revision }), nowMs)
  expect(times(20, (at) => add(at, 0)).filter(Boolean)).toHaveLength(16)
  pins.use(0, 4_000)
  expect(add(20, 5_000)).toBe(true)
  pins.use(0, 34_000)
  pins.sweep(35_000)
  expect(() => pins.use(20, 35_000)).toThrow('no longer pinned')
  pins.use(0, 599_000)
  pins.sweep(600_000)
  expect(() => pins.use(0, 600_000)).toThrow('no longer pinned')
})

/** The limits of a leader hold from the first write that it takes. */
import { type Observable, of } from 'rxjs'
import { describe, expect, it } from 'vitest'
import {
  type ReplicatedStore,
  type StoreOptions,
  connectStore,
  openStore,
  updateOnce,
} from '../../../../src/raft.ts'
import type { StoreReplica } from '../../../../src/raft/store/server/store-machine.ts'
import { type World, raftSafety, simStorage, simulate } from '../../../../src/testing.ts'
import { type Seen, see } from '../../../services/flow/cluster.ts'

const DAY_MS = 86_400_000
const CLIENT = 4
type Call = (store: ReplicatedStore) => Observable<unknown>
type Limits = Pick<StoreOptions, 'maxLeaseMs' | 'maxStoreBytes'>

const replicaOf = ({ replica }: ReplicatedStore) => replica as StoreReplica
const put = (ttlMs: number) => (store: ReplicatedStore) => store.put('session', 1, { ttlMs })
const once = (markerTtlMs: number) => (store: ReplicatedStore) =>
  updateOnce(store, { key: 'count', requestId: 'order', markerTtlMs }, () => 1)
/** Each call, with limits that refuse it. */
const LONG_CALLS: [string, Call, Limits][] = [
  ['ttlMs', put(DAY_MS), { maxLeaseMs: 600_000 }],
  ['markerTtlMs', once(DAY_MS), { maxLeaseMs: 600_000 }],
  ['lease', (store) => store.lease(DAY_MS), {}],
  ['lock', (store) => store.lock('job', { ttlMs: DAY_MS }), {}],
]

class Group {
  readonly world: World
  readonly members: number[]
  readonly stores = new Map<number, ReplicatedStore>()

  constructor(world: World, members: number[]) {
    this.world = world
    this.members = members
  }

  open(pid: number, limits: Limits = {}) {
    const options = { group: 's', members: this.members }
    const store = this.world.as(pid, (node, local) =>
      pid === CLIENT
        ? connectStore(node, options)
        : openStore(node, { ...options, storage: simStorage(local), ...limits }),
    )
    this.stores.set(pid, store as ReplicatedStore)
  }

  restart(pid: number, limits: Limits) {
    this.world.crash(pid)
    this.world.restart(pid)
    this.open(pid, limits)
  }

  begin(pid: number, call: Call) {
    return this.world.as(pid, () => see(call(this.stores.get(pid)!)))
  }

  /** Returns `done`, or the code of the error. */
  outcomeOf(seen: Seen<unknown>) {
    this.world.runUntil(() => seen.values.length > 0 || seen.end !== 'open', 30_000)
    return seen.values.length > 0 ? 'done' : seen.end
  }

  call(pid: number, call: Call) {
    return this.outcomeOf(this.begin(pid, call))
  }

  leadAt(pid: number) {
    expect(this.call(pid, (store) => store.get('none'))).toBe('done')
    expect(this.call(pid, (store) => store.replica.transfer(pid))).toBe('done')
  }
}

function withMembers(members: number[], body: (group: Group) => void, seed = 1) {
  simulate({ peers: 4, seed, connected: true }, (world) => {
    raftSafety(world)
    body(new Group(world, members))
  })
}

describe.each(LONG_CALLS)('a long %s', (_, call, low) => {
  it.each([1, 2, CLIENT])('is taken as the first call of node %i to a new store', (pid) =>
    withMembers([1, 2, 3], (group) => {
      for (const one of [1, 2, 3, CLIENT]) group.open(one, { maxLeaseMs: DAY_MS })
      expect(group.call(pid, call)).toBe('done')
    }),
  )

  it('is taken as the first call after a restart that raises the limit', () =>
    withMembers([1], (group) => {
      group.open(1, low)
      expect(group.call(1, call)).toBe('INVALID_ARGUMENT')
      group.restart(1, { maxLeaseMs: DAY_MS })
      expect(group.call(1, call)).toBe('done')
    }))

  it.each([2, 3, CLIENT])('of node %i is taken if it has waited for a new leader', (pid) =>
    withMembers([1, 2, 3], (group) => {
      for (const one of [1, 2, 3, CLIENT]) group.open(one, one === 1 ? low : { maxLeaseMs: DAY_MS })
      group.leadAt(1)
      // With a session, the call reaches the next leader at once.
      expect(group.call(pid, put(1_000))).toBe('done')
      group.world.run(1_000)
      group.world.crash(1)
      expect(group.call(pid, call)).toBe('done')
    }),
  )

  it.each([2, CLIENT])(
    'of node %i is taken although the former leader has just refused it',
    (pid) =>
      withMembers([1, 2, 3], (group) => {
        for (const one of [1, 2, 3, CLIENT])
          group.open(one, one === 2 ? { maxLeaseMs: DAY_MS } : low)
        group.leadAt(1)
        group.world.run(1_000)
        expect(group.call(pid, call)).toBe('INVALID_ARGUMENT')
        group.leadAt(2)
        expect(group.call(pid, (store) => store.get('none'))).toBe('done')
        expect(group.call(pid, call)).toBe('done')
      }),
  )
})

describe.each([1, 2, CLIENT])('at node %i', (pid) => {
  const YEAR_MS = 365 * DAY_MS
  const holders = (ttlMs: number): Call[] => [
    (store) => store.lease(ttlMs),
    (store) => store.lock('lock', { ttlMs }),
    (store) => store.withLock('job', () => of(1), { ttlMs }),
    (store) => store.singleton('singleton', () => of(1), { ttlMs }),
  ]

  it('keys have no default limit on their time, and locks and leases have ten minutes', () =>
    withMembers([1, 2, 3], (group) => {
      for (const one of [1, 2, 3, CLIENT]) group.open(one)
      for (const call of holders(600_001)) expect(group.call(pid, call)).toBe('INVALID_ARGUMENT')
      expect(replicaOf(group.stores.get(1)!).state.leases.size).toBe(0)
      const calls = [...holders(600_000), once(YEAR_MS), put(YEAR_MS), put(Number.MAX_SAFE_INTEGER)]
      for (const call of calls) expect(group.call(pid, call)).toBe('done')
    }))

  it.each([Number.MAX_SAFE_INTEGER, Number.MAX_VALUE, Infinity])('a maxLeaseMs of %d allows long locks', (maxLeaseMs) =>
    withMembers([1, 2, 3], (group) => {
      for (const one of [1, 2, 3, CLIENT]) group.open(one, { maxLeaseMs })
      for (const call of holders(YEAR_MS)) expect(group.call(pid, call)).toBe('done')
    }),
  )
})

it('returns to the default at a restart, although the log with the lower limit is yet to be applied', () =>
  withMembers([1], (group) => {
    group.open(1, { maxLeaseMs: 1_000 })
    expect(group.call(1, put(1_000))).toBe('done')
    group.world.run(1_000)
    group.restart(1, {})
    expect(group.call(1, put(600_000))).toBe('done')
  }))

it.each([
  ['maxLeaseMs', put(2_000), 'INVALID_ARGUMENT'],
  ['maxStoreBytes', (store) => store.put('large', 'x'.repeat(2_000)), 'STORE_FULL'],
] satisfies [string, Call, string][])('a low %s refuses the first write', (limit, call, code) =>
  withMembers([1], (group) => {
    group.open(1, { [limit]: 1_000 })
    expect(group.call(1, call)).toBe(code)
    group.restart(1, { [limit]: 3_000 })
    expect(group.call(1, call)).toBe('done')
  }),
)

it('refuses a ttlMs that is too long as quickly as it answers a write', () =>
  withMembers([1, 2, 3], (group) => {
    for (const pid of group.members) group.open(pid, { maxLeaseMs: DAY_MS })
    expect(group.call(2, put(DAY_MS))).toBe('done')
    const { nowMs } = group.world
    expect(group.call(2, put(DAY_MS + 1))).toBe('INVALID_ARGUMENT')
    expect(group.world.nowMs - nowMs).toBeLessThan(100)
  }))

it.each([{}, { maxLeaseMs: DAY_MS }])('a new store writes its limits once with %j, and not again after a calm transfer', (limits) =>
  withMembers([1, 2, 3], (group) => {
    for (const pid of group.members) group.open(pid, limits)
    const applied = group.begin(3, (store) => replicaOf(store).applied)
    for (const pid of group.members) {
      group.leadAt(pid)
      group.world.run(2_000)
    }
    const types = applied.values.map((one) => (one as { command: { type: string } }).command.type)
    expect(types).toEqual(['limits'])
  }),
)

it('a lone member writes its limits once', () =>
  withMembers([1], (group) => {
    group.open(1, { maxLeaseMs: DAY_MS })
    const applied = group.begin(1, (store) => replicaOf(store).applied)
    group.world.run(2_000)
    expect(applied.values).toMatchObject([{ command: { type: 'limits', maxLeaseMs: DAY_MS } }])
  }))

it('restores its limits if a former leader’s reach the log later', () =>
  withMembers([1], (group) => {
    group.open(1, { maxLeaseMs: DAY_MS })
    const former = { type: 'limits', maxBytes: 1_000, maxLeaseMs: 1_000 } as const
    expect(group.call(1, (store) => replicaOf(store).propose(former))).toBe('done')
    group.world.run(1_100)
    expect(group.call(1, put(DAY_MS))).toBe('done')
  }))

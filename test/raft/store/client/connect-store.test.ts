/** A store from nodes without a replica: members die, are cut off, and know less than others. */
import * as t from 'io-ts'
import { type Observable, concatMap, range, take, toArray } from 'rxjs'
import type { ReplicatedStore, Store } from '../../../../src/raft.ts'
import { connectStore, openStore } from '../../../../src/raft.ts'
import { describe, expect, it } from 'vitest'
import { raftSafety, simStorage, simulate } from '../../../../src/testing.ts'
import type { ClusterNode } from '../../../../src/index.ts'
import type { Pid } from '../../../../src/common/model/pid.ts'
import type { World } from '../../../../src/testing.ts'

const MEMBERS = [1, 2, 3]
/** A node without a replica. */
const CLIENT = 4

interface Run {
  readonly world: World
  readonly store: Store
  readonly replicaOf: (pid: Pid) => ReplicatedStore
  /** Collects what an Observable emits at the client. */
  readonly record: <T>(source: Observable<T>) => { readonly values: T[]; error: unknown }
  readonly leader: () => Pid
}

function run(work: (run: Run) => void): void {
  const stores = new Map<Pid, Store>()
  const options = {
    peers: 4,
    protocol: (node: ClusterNode, local: Parameters<typeof simStorage>[0]) => {
      const { pid } = node
      const group = { group: 's', members: MEMBERS }
      const store =
        pid === CLIENT
          ? connectStore(node, group)
          : openStore(node, { ...group, storage: simStorage(local) })
      stores.set(pid, store)
    },
  }
  simulate(options, (world) => {
    raftSafety(world)
    world.run(2_000)
    const replicaOf = (pid: Pid): ReplicatedStore => stores.get(pid) as ReplicatedStore
    const record = <T>(source: Observable<T>) => {
      const seen = { values: [] as T[], error: undefined as unknown }
      world.as(CLIENT, () =>
        source.subscribe({
          next: (value) => seen.values.push(value),
          error: (error) => (seen.error = error),
        }),
      )
      return seen
    }
    const leader = (): Pid => {
      const alive = MEMBERS.filter((pid) => world.alive(pid))
      return alive.map((pid) => replicaOf(pid).replica.status.value.leader).find(Boolean) as Pid
    }
    work({ world, store: stores.get(CLIENT) as Store, replicaOf, record, leader })
  })
}

describe('connectStore', () => {
  it('has the same calls as a store with a replica', () => {
    run(({ world, store, record }) => {
      const put = record(store.put('a', { x: 1 }))
      world.run(200)
      expect(put.values).toEqual([{ isDone: true, revision: 1 }])
      const got = record(store.get('a'))
      const local = record(store.get('none', { read: 'local' }))
      const cas = record(store.cas('a', { ifRevision: 1 }, 2))
      world.run(200)
      expect(got.values).toMatchObject([{ value: { x: 1 }, revision: 1 }])
      expect(local.values).toEqual([undefined])
      expect(cas.values).toEqual([{ isDone: true, revision: 2 }])
      const lock = record(store.lock('l', { ttlMs: 3_000 }))
      const watched = record(store.watch('', { from: 1 }))
      world.run(500)
      record(store.delete('a'))
      world.run(500)
      expect(lock.values).toMatchObject([{ token: 3 }])
      expect(watched.values.map(({ revision }) => revision)).toEqual([1, 2, 4])
    })
  })

  it('writes once, and watches without a gap, while leaders are killed', () => {
    run(({ world, store, replicaOf, record, leader }) => {
      const watched = record(store.watch('count'))
      const written = record(range(1, 60).pipe(concatMap((value) => store.put('count', value))))
      for (let round = 0; round < 6; round++) {
        world.run(150)
        const pid = leader()
        world.crash(pid)
        world.run(3_000)
        world.restart(pid)
      }
      world.run(8_000)
      expect(written.error).toBeUndefined()
      expect(written.values).toHaveLength(60)
      const changes = watched.values.map((change) => (change.type === 'put' ? change.value : 0))
      expect(changes).toEqual(Array.from({ length: 60 }, (_, at) => at + 1))
      expect(replicaOf(1).replica.status.value.voters).toEqual(MEMBERS)
    })
  })

  it('lists a store that does not fit into one message, at one revision', { tags: 'slow' }, () => {
    run(({ world, store, replicaOf, record }) => {
      const large = 'x'.repeat(100_000)
      const key = (at: number): string => `k${`${at}`.padStart(3, '0')}`
      world.as(1, () => {
        for (let at = 0; at < 60; at++) replicaOf(1).put(key(at), large).subscribe()
      })
      world.run(5_000)
      const listed = record(store.list('k'))
      const some = record(store.list('k', { first: key(20), limit: 25 }))
      // These writes come between the first page and the last.
      world.run(2)
      world.as(2, () => {
        replicaOf(2).delete(key(1)).subscribe()
        replicaOf(2)
          .put(`${key(2)}-new`, 'new')
          .subscribe()
        replicaOf(2).put(key(59), 'last').subscribe()
      })
      world.run(5_000)
      const [entries = []] = listed.values
      const keys = entries.map((entry) => entry.key)
      expect(keys).toEqual([...keys].sort())
      // All pages have the revision of the first.
      const changes = [
        !keys.includes(key(1)),
        keys.includes(`${key(2)}-new`),
        entries.at(-1)?.value === 'last',
      ]
      expect(changes).toEqual([false, false, false])
      expect(keys).toHaveLength(60)
      expect(some.error).toBeUndefined()
      expect(some.values[0]?.map((entry) => entry.key)).toEqual(
        Array.from({ length: 25 }, (_, at) => key(20 + at)),
      )
    })
  })

  it('ends what waits when it is closed, and when its node is', () => {
    run(({ world, store, record }) => {
      world.partition(MEMBERS, [CLIENT])
      const waiting = [
        record(store.get('a')),
        record(store.watch('a')),
        record(store.list('')),
        record(store.lease(1_000)),
        record(store.put('a', 1)),
      ]
      world.run(1_000)
      world.as(CLIENT, () => void store.close())
      world.run(100)
      const codes = waiting.map(({ error }) => (error as { code?: string } | undefined)?.code)
      expect(codes).toEqual(waiting.map(() => 'CLOSED'))
      expect(record(store.get('a')).error).toMatchObject({ code: 'CLOSED' })
    })
  })

  it('refuses a group without members', () => {
    run(({ world }) => {
      world.as(CLIENT, () => {
        const connect = (options: unknown) => () =>
          connectStore(world.node(CLIENT), options as Parameters<typeof connectStore>[1])
        expect(connect({ group: 's', members: [] })).toThrow(/at least one pid/)
        expect(connect({ group: 's', members: [1], storage: 1 })).toThrow(/storage/)
      })
    })
  })
})

describe('a schema', () => {
  it('checks what is written, and decodes what is read', () => {
    run(({ world, replicaOf, record }) => {
      const Order = t.type({ state: t.string })
      const typed = world.as(CLIENT, () =>
        connectStore(world.node(CLIENT), { group: 's', members: MEMBERS, schema: Order }),
      )
      const wrong = { state: 7 } as unknown as t.TypeOf<typeof Order>
      expect(() => typed.put('a', wrong)).toThrow('put: value.state: expected string, got 7')
      world.as(1, () => void replicaOf(1).put('b', 'text').subscribe())
      record(typed.put('a', { state: 'new' }))
      world.run(500)
      const right = record(typed.get('a'))
      const read = record(typed.list(''))
      const watched = record(typed.watch('', { from: 1 }).pipe(take(2), toArray()))
      world.run(500)
      expect((right.values[0] as { value: t.TypeOf<typeof Order> }).value.state).toBe('new')
      const code = 'VALUE_INVALID'
      const message = expect.stringMatching(/^the value of "b" at revision \d/)
      expect(read.error).toMatchObject({ code, message })
      expect(watched.error).toMatchObject({ code })
    })
  })
})

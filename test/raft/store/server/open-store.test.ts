/** A store over simulated nodes and disks: writes, watches, leases and locks. */
import { type Observable, Subject, take, takeUntil } from 'rxjs'
import type { Pid } from '../../../../src/common/model/pid.ts'
import type { ReplicatedStore } from '../../../../src/raft.ts'
import type { World } from '../../../../src/testing.ts'
import { describe, expect, it } from 'vitest'
import { openStore } from '../../../../src/raft.ts'
import { raftSafety, simStorage, simulate } from '../../../../src/testing.ts'

/** Runs a store on three nodes. */
function run(work: (world: World, storeOf: (pid: Pid) => ReplicatedStore) => void): void {
  const stores = new Map<Pid, ReplicatedStore>()
  const options = {
    peers: 3,
    protocol: (node: Parameters<typeof openStore>[0], local: Parameters<typeof simStorage>[0]) => {
      const members = [1, 2, 3]
      stores.set(node.pid, openStore(node, { group: 's', members, storage: simStorage(local) }))
    },
  }
  simulate(options, (world) => {
    raftSafety(world)
    world.run(2_000)
    work(world, (pid) => stores.get(pid) as ReplicatedStore)
  })
}

/** Collects what an Observable emits, and how it ends. */
function record<T>(world: World, pid: Pid, source: () => Observable<T>) {
  const seen = { values: [] as T[], error: undefined as unknown, isComplete: false }
  const subscription = world.as(pid, () =>
    source().subscribe({
      next: (value) => seen.values.push(value),
      error: (error) => (seen.error = error),
      complete: () => (seen.isComplete = true),
    }),
  )
  return { ...seen, seen, stop: () => world.as(pid, () => subscription.unsubscribe()) }
}

describe('a store', () => {
  it('writes at any replica, and reads the latest value at every other one', () => {
    run((world, storeOf) => {
      const written = record(world, 1, () => storeOf(1).put('a', { x: 1 }))
      world.run(100)
      expect(written.seen.values).toEqual([{ isDone: true, revision: 1 }])
      const read = record(world, 3, () => storeOf(3).get('a'))
      const failed = record(world, 2, () => storeOf(2).cas('a', { ifRevision: 7 }, 2))
      world.run(100)
      expect(read.seen.values).toMatchObject([{ key: 'a', value: { x: 1 }, revision: 1 }])
      expect(failed.seen.values).toEqual([{ isDone: false, revision: 1 }])
    })
  })

  it('errors no stream that ends with the node', () => {
    run((world, storeOf) => {
      const { closed } = world.node(1)
      // One of the others has the lock. The write of the first one has no result yet when it closes.
      record(world, 2, () => storeOf(2).lock('a', { ttlMs: 60_000 }))
      world.run(100)
      world.inject('disk 2 stall; disk 3 stall')
      const lock = record(world, 1, () =>
        storeOf(1).lock('a', { ttlMs: 60_000 }).pipe(takeUntil(closed)),
      )
      const write = record(world, 1, () => storeOf(1).put('a', 1).pipe(takeUntil(closed)))
      world.as(1, (node) => void node.close())
      world.run(10_000)
      for (const { seen } of [lock, write]) {
        expect(seen).toEqual({ values: [], error: undefined, isComplete: true })
      }
    })
  })

  it('writes once, however often a write is subscribed to', () => {
    run((world, storeOf) => {
      const write = storeOf(1).put('a', 1)
      record(world, 1, () => write)
      record(world, 1, () => write)
      world.run(100)
      record(world, 1, () => write)
      world.run(100)
      const read = record(world, 1, () => storeOf(1).list(''))
      world.run(100)
      expect(read.seen.values).toMatchObject([[{ created: 1, revision: 1 }]])
    })
  })

  it('refuses keys and values that it cannot keep', () => {
    run((_, storeOf) => {
      const store = storeOf(1)
      expect(() => store.put('', 1)).toThrow(/key: expected 1 to 1024 bytes, got 0/)
      expect(() => store.put('ä'.repeat(600), 1)).toThrow(/got 1200/)
      expect(() => store.get('\0lock/x')).toThrow(/must not start with/)
      expect(() => store.put('a', 'x'.repeat(2 ** 20))).toThrow(/value: expected up to 1048576/)
      const nested = (levels: number) => JSON.parse('['.repeat(levels) + ']'.repeat(levels))
      expect(() => store.put('a', nested(98))).toThrow('value: cannot carry more than 97 levels')
      expect(() => store.put('a', nested(97)).subscribe().unsubscribe()).not.toThrow()
      expect(() => store.put('a', () => 1)).toThrow(/value: .*function/)
    })
  })
})

describe('a watch', () => {
  it('has each change of its prefix once and in order, at any replica, also after a partition', () => {
    run((world, storeOf) => {
      const watched = record(world, 3, () => storeOf(3).watch('a/'))
      world.run(100)
      world.partition([1, 2], [3])
      for (let count = 1; count <= 20; count++) {
        record(world, 1, () => storeOf(1).put(count % 2 === 0 ? 'a/x' : 'b', count))
        world.run(200)
      }
      record(world, 1, () => storeOf(1).delete('a/x'))
      world.run(200)
      world.heal()
      world.run(5_000)
      const changes = watched.seen.values.map((one) => (one.type === 'put' ? one.value : one.type))
      expect(changes).toEqual([2, 4, 6, 8, 10, 12, 14, 16, 18, 20, 'delete'])
    })
  })

  it('goes on from a revision at another replica, and refuses one that has not happened', () => {
    run((world, storeOf) => {
      for (let count = 1; count <= 5; count++) record(world, 1, () => storeOf(1).put('a', count))
      world.run(500)
      const watched = record(world, 2, () => storeOf(2).watch('a', { from: 4 }).pipe(take(2)))
      const early = record(world, 2, () => storeOf(2).watch('a', { from: 99 }))
      world.run(500)
      expect(watched.seen.values.map(({ revision }) => revision)).toEqual([4, 5])
      expect(early.seen.error).toMatchObject({ code: 'INVALID_ARGUMENT' })
    })
  })

  it('ends with its replica', () => {
    run((world, storeOf) => {
      const watched = record(world, 2, () => storeOf(2).watch('a'))
      const waiting = record(world, 2, () => storeOf(2).lock('x', { ttlMs: 1_000 }))
      world.run(500)
      world.inject('disk 2 fail')
      record(world, 1, () => storeOf(1).put('a', 1))
      world.run(2_000)
      expect(watched.seen.error).toMatchObject({ code: 'STORAGE_FAILED' })
      expect(waiting.seen.error).toBeDefined()
    })
  })

  it('of everything begins with the state, and goes on with changes', () => {
    run((world, storeOf) => {
      record(world, 1, () => storeOf(1).put('a', 1))
      world.run(500)
      const watched = record(world, 2, () => storeOf(2).watchAll(''))
      world.run(500)
      record(world, 3, () => storeOf(3).put('b', 2))
      record(world, 3, () => storeOf(3).lock('x', { ttlMs: 1_000 }))
      world.run(500)
      expect(watched.seen.values).toMatchObject([
        { type: 'state', entries: [{ key: 'a', value: 1 }], revision: 1 },
        { type: 'changes', changes: [{ type: 'put', key: 'b', value: 2 }] },
      ])
    })
  })
})

describe('a lease', () => {
  it('keeps its keys while it is subscribed to, over a change of leader, and no longer', () => {
    run((world, storeOf) => {
      const held = record(world, 3, () => storeOf(3).lease(2_000))
      world.run(500)
      const [lease] = held.seen.values
      record(world, 3, () => storeOf(3).put('service/3', 'up', { lease }))
      world.run(5_000)
      world.crash(
        storeOf(3).replica.status.value.leader === 3
          ? 1
          : (storeOf(3).replica.status.value.leader as Pid),
      )
      world.run(10_000)
      const before = record(world, 3, () => storeOf(3).get('service/3'))
      world.run(500)
      expect(before.seen.values).toMatchObject([{ value: 'up' }])
      expect(held.seen.error).toBeUndefined()
      held.stop()
      world.run(500)
      const after = record(world, 3, () => storeOf(3).get('service/3'))
      world.run(500)
      expect(after.seen.values).toEqual([undefined])
    })
  })

  it('is refused where it is too long', () => {
    run((world, storeOf) => {
      const lease = record(world, 1, () => storeOf(1).lease(3_600_000))
      const lock = record(world, 2, () => storeOf(2).lock('x', { ttlMs: 3_600_000 }))
      world.run(500)
      const code = 'INVALID_ARGUMENT'
      const issues = ['ttlMs: the store allows up to 600000 ms, got 3600000']
      expect([lease, lock].map(({ seen }) => seen.error)).toMatchObject([
        { code, issues },
        { code, issues },
      ])
    })
  })

  it('is lost to a holder that is cut off before another one sees its keys end', () => {
    run((world, storeOf) => {
      const held = record(world, 3, () => storeOf(3).lease(2_000))
      world.run(500)
      const [lease] = held.seen.values
      record(world, 3, () => storeOf(3).put('service/3', 'up', { lease }))
      world.run(500)
      const watched = record(world, 1, () => storeOf(1).watch('service/'))
      world.run(100)
      world.partition([1, 2], [3])
      world.runUntil(() => watched.seen.values.length > 0, 10_000)
      expect(watched.seen.values).toMatchObject([{ type: 'delete', key: 'service/3' }])
      expect(held.seen.error).toMatchObject({ code: 'LEASE_LOST' })
    })
  })
})

describe('a lock', () => {
  it('has one holder at a time, in the order of asking, with growing tokens', () => {
    run((world, storeOf) => {
      const locks = [1, 2, 3].map((pid) => {
        const lock = record(world, pid, () => storeOf(pid).lock('x', { ttlMs: 3_000 }))
        world.run(200)
        return lock
      })
      const tokens: (number | undefined)[] = []
      for (const lock of locks) {
        expect(locks.filter(({ seen }) => seen.values.length > 0)).toHaveLength(tokens.length + 1)
        tokens.push(lock.seen.values[0]?.token)
        lock.stop()
        world.run(500)
      }
      expect(tokens).toEqual(tokens.toSorted((a, b) => Number(a) - Number(b)))
      expect(new Set(tokens).size).toBe(3)
    })
  })

  it('goes to the next one when its holder is killed', () => {
    run((world, storeOf) => {
      record(world, 1, () => storeOf(1).lock('x', { ttlMs: 2_000 }))
      world.run(200)
      const second = record(world, 2, () => storeOf(2).lock('x', { ttlMs: 2_000 }))
      world.run(1_000)
      expect(second.seen.values).toEqual([])
      world.crash(1)
      world.run(8_000)
      expect(second.seen.values).toHaveLength(1)
    })
  })

  it('lets one subscriber of the cluster run a job, and the next one when it ends', () => {
    run((world, storeOf) => {
      const jobs = [1, 2, 3].map(() => new Subject<string>())
      const runs = jobs.map((job, at) => {
        const result = record(world, at + 1, () => storeOf(at + 1).singleton('job', () => job))
        world.run(200)
        return result
      })
      expect(jobs.map(({ observed }) => observed)).toEqual([true, false, false])
      jobs[0]?.next('done')
      jobs[0]?.complete()
      world.run(500)
      expect(runs[0]?.seen).toMatchObject({ values: ['done'], isComplete: true })
      expect(jobs.map(({ observed }) => observed)).toEqual([false, true, false])
    })
  })
})

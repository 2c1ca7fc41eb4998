/** Keys that expire, and limits on the wait for a lock. */
import {
  NEVER,
  concat,
  defer,
  forkJoin,
  merge,
  of,
  range,
  mergeMap,
  retry,
  timeout,
  timer,
} from 'rxjs'
import { describe, expect, it } from 'vitest'
import { type SimulatedGroup, withGroup } from '../simulated-group.ts'

const entryOf = (group: SimulatedGroup, key: string) => group.call(6, (store) => store.get(key))

/** Returns how long a key lives from now on. */
function lifeOf(group: SimulatedGroup, key: string): number {
  const startMs = group.world.nowMs
  group.first(
    group.record(6, (store) => store.watch(key)),
    'the deletion',
    60_000,
  )
  return group.world.nowMs - startMs
}

describe.each([1, 5])('a key that node %i writes with ttlMs', (pid) => {
  it('expires that long after its write, although its writer has closed', { tags: 'slow' }, () =>
    withGroup({}, (group) => {
      group.call(pid, (store) => store.put('a', 1, { ttlMs: 8_000 }))
      group.close(pid)
      expect(lifeOf(group, 'a')).toSatisfy((ms: number) => ms >= 8_000 && ms <= 9_600)
    }))

  it('gets a new time from a later write, none from a plain one, and keeps it in an update', { tags: 'slow' }, () =>
    withGroup({}, (group) => {
      for (const key of ['new', 'plain', 'updated'])
        group.call(pid, (store) => store.put(key, 1, { ttlMs: 2_000 }))
      group.call(pid, (store) =>
        forkJoin([
          store.put('new', 2, { ttlMs: 60_000 }),
          store.put('plain', 2),
          store.update('updated', () => 2),
        ]),
      )
      group.world.run(4_000)
      expect(group.call(6, (store) => store.list('')).map(({ key }) => key)).toEqual([
        'new',
        'plain',
      ])
    }))

  it('is written once, in its turn among the writes', () =>
    withGroup({}, (group) => {
      const seen = group.record(pid, (store) => {
        const put = store.put('a', 1, { ttlMs: 9_000 })
        return concat(merge(put, put, store.put('a', 2)), put)
      })
      group.until('the writes', () => seen.hasEnded)
      expect(seen.values.map(({ revision }) => revision)).toEqual([1, 1, 2, 1])
      expect(entryOf(group, 'a')).toMatchObject({ value: 2 })
    }))

  it('is written once under timeout and retry', () =>
    withGroup({}, (group) => {
      const put = group.call(pid, (store) =>
        store.put('a', 1, { ttlMs: 9_000 }).pipe(timeout(1), retry({ delay: 1 })),
      )
      expect([put.revision, entryOf(group, 'a')?.revision]).toEqual([1, 1])
    }))
})

describe('ttlMs', () => {
  it('works in cas and transact', () =>
    withGroup({}, (group) => {
      const claim = () =>
        group.call(5, (store) => store.cas('a', { ifRevision: 0 }, 1, { ttlMs: 2_000 })).isDone
      expect([claim(), claim()]).toEqual([true, false])
      group.call(5, (store) =>
        store.transact({
          then: [
            { put: 'b', value: 1, ttlMs: 1_000 },
            { put: 'c', value: 1, ttlMs: 20_000 },
            { put: 'd', value: 1 },
          ],
        }),
      )
      group.world.run(4_000)
      expect(group.call(6, (store) => store.list('')).map(({ key }) => key)).toEqual(['c', 'd'])
      expect(claim()).toBe(true)
    }))

  it('above maxLeaseMs writes nothing, and holds up no later write', () =>
    withGroup({ store: { maxLeaseMs: 5_000 } }, (group) => {
      const refused = group.record(5, (store) => store.put('a', 1, { ttlMs: 5_001 }))
      group.call(5, (store) => store.put('b', 1))
      expect(refused.error?.message).toContain(
        'put: ttlMs: the store allows up to 5000 ms, got 5001',
      )
      expect(entryOf(group, 'a')).toBeUndefined()
    }))

  it('is not begun anew by a new leader', () =>
    withGroup({}, (group) => {
      group.call(5, (store) => store.put('a', 1, { ttlMs: 8_000 }))
      for (let round = 0; round < 3; round++) {
        group.world.run(2_000)
        group.call(group.leader, (store) => store.replica.transfer())
      }
      expect(lifeOf(group, 'a')).toSatisfy((ms: number) => ms >= 1_500 && ms <= 5_000)
    }))

  it('needs one lease for a burst of writes', { tags: 'slow' }, () =>
    withGroup({}, (group) => {
      const writes = group.record(5, (store) =>
        range(500).pipe(mergeMap((at) => store.put(`${at}`, 1, { ttlMs: 9_000 }))),
      )
      group.until('the writes', () => writes.hasEnded)
      const entries = group.call(6, (store) => store.list(''))
      expect([entries.length, new Set(entries.map(({ lease }) => lease)).size]).toEqual([500, 1])
    }))

  it.each([5_000, 500])('of %i counts from a write that arrives seconds after its lease', { tags: 'slow' }, (ttlMs) =>
    withGroup({}, (group) => {
      group.call(5, (store) => store.put('first', 1, { ttlMs }))
      group.world.partition([5], [1, 2, 3, 4, 6])
      const late = group.record(5, (store) => store.put('late', 1, { ttlMs }))
      group.world.run(3_000)
      group.world.heal()
      group.first(late)
      expect(lifeOf(group, 'late')).toSatisfy((ms: number) => ms >= ttlMs && ms <= ttlMs + 1_600)
    }),
  )
})

describe.each([1, 5])('waitMs at node %i', (pid) => {
  const hold = (group: SimulatedGroup) => {
    const holder = group.record(6, (store) => store.lock('l', { ttlMs: 5_000 }))
    group.first(holder)
    return holder
  }

  it.each([0, 700])('of %i ends the wait for a held lock, and leaves its queue', (waitMs) =>
    withGroup({}, (group) => {
      const holder = hold(group)
      const startMs = group.world.nowMs
      const job = group.record(pid, (store) => store.withLock('l', () => of('ran'), { waitMs }))
      const bare = group.record(pid, (store) => store.lock('l', { ttlMs: 5_000, waitMs }))
      group.until('both errors', () => job.hasEnded && bare.hasEnded)
      expect([job, bare]).toMatchObject(
        [0, 1].map(() => ({ values: [], error: { code: 'LOCK_BUSY' } })),
      )
      expect(group.world.nowMs - startMs).toSatisfy(
        (ms: number) => ms >= waitMs && ms < waitMs + 100,
      )
      holder.stop()
      group.world.run(100)
      expect(group.call(2, (store) => store.withLock('l', () => of('ran'), { waitMs: 0 }))).toBe(
        'ran',
      )
    }),
  )

  it('does not limit the job, and takes a lock that is released in time', { tags: 'slow' }, () =>
    withGroup({}, (group) => {
      const holder = hold(group)
      const job = group.record(pid, (store) =>
        store.withLock('l', () => timer(20_000), { waitMs: 1_000 }),
      )
      group.world.run(500)
      holder.stop()
      expect(group.first(job)).toBe(0)
    }))

  it('of 0 gets a lock that the same store has just released', { tags: 'slow' }, () =>
    withGroup({}, (group) => {
      const jobs = group.record(pid, (store) =>
        concat(
          ...[1, 2, 3].map((at) => defer(() => store.withLock('l', () => of(at), { waitMs: 0 }))),
        ),
      )
      group.until('the jobs', () => jobs.hasEnded)
      expect([jobs.values, jobs.error]).toEqual([[1, 2, 3], undefined])
      // This release can be proposed only once its grant has been answered.
      group.record(pid, (store) => store.withLock('l', () => NEVER)).stop()
      expect(group.call(pid, (store) => store.withLock('l', () => of(4), { waitMs: 0 }))).toBe(4)
    }))

  it.each([
    [0, 5_000],
    [300, 1_300],
  ])('of %i ends after %i ms without a majority, and the lock stays free', { tags: 'slow' }, (waitMs, endMs) =>
    withGroup({}, (group) => {
      group.world.partition(
        [pid],
        [1, 2, 3, 4, 5, 6].filter((other) => other !== pid),
      )
      const job = group.record(pid, (store) => store.withLock('l', () => NEVER, { waitMs }))
      group.world.run(endMs + 10)
      expect(job.error?.code).toBe('REQUEST_TIMEOUT')
      group.world.heal()
      group.world.run(10_000)
      expect(group.call(6, (store) => store.withLock('l', () => of('ran'), { waitMs: 0 }))).toBe(
        'ran',
      )
    }),
  )
})

it.each([2, 5])('a lock is free for every node once the withLock of node %i has ended', { tags: 'slow' }, (pid) =>
  withGroup({}, (group) => {
    group.world.inject('delay 1..20ms')
    const trier = group.leader
    for (let round = 0; round < 20; round++) {
      const held = group.record(pid, (store) => store.withLock('l', () => of(round)))
      while (!held.hasEnded) group.world.run(1)
      const tried = group.record(trier, (store) => store.withLock('l', () => of(1), { waitMs: 0 }))
      group.until('the try', () => tried.hasEnded)
      expect(tried.error).toBeUndefined()
    }
  }),
)

it('a withLock waits no longer than a round trip for a group that does not confirm its release', () =>
  withGroup({}, (group) => {
    group.call(5, (store) => store.put('a', 1))
    const held = group.record(5, (store) => store.withLock('l', () => concat(of(1), timer(100))))
    group.first(held)
    group.world.partition([5], [1, 2, 3])
    group.world.run(110)
    expect([held.hasEnded, held.error]).toEqual([true, undefined])
  }))

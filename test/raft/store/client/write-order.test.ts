/** The writes of one handle take effect in the order of their subscriptions. */
import { type Observable, interval, merge, mergeMap, range } from 'rxjs'
import { describe, expect, it } from 'vitest'
import type { Store } from '../../../../src/raft.ts'
import { withGroup } from '../simulated-group.ts'
import { WRITERS } from './rising-number.ts'

describe.each(Object.entries(WRITERS))('the writes of a %s', (_, writerOf) => {
  it('keep their order across keys, behind a write that waits for its key', () =>
    withGroup({}, (group) => {
      const writer = writerOf(group)
      const lease = group.record(writer, (store) => store.lease(5_000))
      const held = group.first(lease)
      group.call(writer, (store) => store.put('leased', 0, { lease: held }))
      const changes = group.record(6, (store) => store.watch(''))
      group.world.run(100)
      const calls: ((store: Store) => Observable<unknown>)[] = [
        (store) => store.put('a', 1),
        (store) => store.put('a', 2),
        (store) => store.transact({ then: [{ put: 'b', value: 3 }] }),
        (store) => store.deletePrefix('a'),
      ]
      for (const call of calls) {
        group.record(writer, call)
        group.world.run(0)
      }
      lease.stop()
      group.record(writer, (store) => store.put('c', 4))
      group.world.run(1_000)
      expect(changes.values.map(({ type, key }) => `${type} ${key}`).join(', ')).toBe(
        'put a, put a, put b, delete a, delete leased, put c',
      )
    }))
})

it('10,000 writes to one key take a few round trips, and each gets its own revision', { tags: 'slow' }, () =>
  withGroup({ unchecked: true }, (group) => {
    const startMs = group.world.nowMs
    const writes = group.record(5, (store) =>
      range(10_000).pipe(mergeMap((n) => store.put('k', n))),
    )
    group.until('the writes', () => writes.hasEnded)
    expect(writes.values.every(({ revision }, at) => revision === at + 1)).toBe(true)
    expect([writes.values.length, group.world.nowMs - startMs < 100]).toEqual([10_000, true])
  }))

it.each([
  ['fails if a later write has replaced it', (store: Store) => store.put('a', 2), 'LEASE_LOST', 2],
  [
    'fails if its prefix was deleted since',
    (store: Store) => store.deletePrefix('a'),
    'LEASE_LOST',
  ],
  ['is repeated beside other keys', (store: Store) => store.put('b', 2), undefined, 1],
])('a write whose time has run out in a stall %s', { tags: 'slow' }, (_, later, code, value = undefined) =>
  withGroup({}, (group) => {
    const { world } = group
    group.call(5, (store) => store.put('other', 0, { ttlMs: 1_000 }))
    world.partition([5], [1, 2, 3, 4, 6])
    const first = group.record(5, (store) => store.put('a', 1, { ttlMs: 1_000 }))
    group.record(5, later)
    world.run(4_000)
    world.heal()
    group.until('the answer', () => first.hasEnded)
    expect(first.error?.code).toBe(code)
    expect(group.call(6, (store) => store.get('a'))?.value).toBe(value)
  }),
)

it.each([
  ['one ttlMs', [1_000]],
  ['a ttlMs whose lease is there already', [1_000, 1_500]],
])('heartbeats with %s go on after a stall during a grant', { tags: 'slow' }, (_, times) =>
  withGroup({}, (group) => {
    const { world } = group
    const beat = (store: Store, value: number) =>
      merge(...times.map((ttlMs) => store.put(`beat ${ttlMs}`, value, { ttlMs })))
    group.call(5, (store) => store.put('other', 0, { ttlMs: 1_500 }))
    const beats = [1, 2].map((value) => group.record(5, (store) => beat(store, value)))
    world.run(0.5)
    world.pause(5)
    world.run(5_000)
    world.resume(5)
    beats.push(group.record(5, (store) => beat(store, 3)))
    group.until('the beats', () => beats.every(({ hasEnded }) => hasEnded))
    expect(beats.map(({ error }) => error)).toEqual([undefined, undefined, undefined])
    for (const ttlMs of times)
      expect(group.call(6, (store) => store.get(`beat ${ttlMs}`))?.value).toBe(3)
  }),
)

it('writes with a short ttlMs that wait long for their key all succeed', { tags: 'slow' }, () =>
  withGroup({}, (group) => {
    group.world.inject('delay 40ms')
    const value = new Uint8Array(200_000)
    const writes = group.record(5, (store) =>
      merge(...Array.from({ length: 15 }, () => store.put('a', value, { ttlMs: 100 }))),
    )
    group.until('the writes', () => writes.hasEnded)
    expect([writes.error, writes.values.length]).toEqual([undefined, 15])
  }))

describe('update with ttlMs', () => {
  const count = (store: Store) => store.update('n', (n = 0) => Number(n) + 1, { ttlMs: 2_000 })

  it('counts in windows that end, however steady the traffic is', { tags: 'slow' }, () =>
    withGroup({}, (group) => {
      const counts = group.record(5, (store) => interval(100).pipe(mergeMap(() => count(store))))
      group.world.run(10_000)
      const values = counts.values.map(({ value }) => Number(value))
      expect(Math.max(...values)).toSatisfy((most: number) => most >= 20 && most <= 36)
    }))

  it('gives a permanent key an expiry', () =>
    withGroup({}, (group) => {
      group.call(5, (store) => store.put('n', 7))
      expect(group.call(5, count).value).toBe(8)
      group.world.run(4_000)
      expect(group.call(6, (store) => store.get('n'))).toBeUndefined()
    }))
})

it('update and deletePrefix refuse options that ask for another write', () =>
  withGroup({}, (group) => {
    const store = group.stores.get(5)!
    for (const options of [{ ttl: 5 }, { ifRevision: 1 }, { ttlMs: 0 }]) {
      const refused = expect.objectContaining({ code: 'INVALID_ARGUMENT' })
      expect(() => store.update('a', () => 1, options as never)).toThrow(refused)
      expect(() => store.deletePrefix('a', options as never)).toThrow(refused)
    }
  }))

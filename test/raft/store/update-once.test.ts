/** `updateOnce`, at a member and at a client of a simulated store. */
import { AsyncLocalStorage } from 'node:async_hooks'
import * as t from 'io-ts'
import {
  Observable,
  asyncScheduler,
  defer,
  merge,
  mergeMap,
  range,
  repeat,
  retry,
  switchMap,
  tap,
  timeout,
  timer,
} from 'rxjs'
import { describe, expect, it, vi } from 'vitest'
import { z } from 'zod'
import { type Store, connectStore, openStore, updateOnce } from '../../../src/raft.ts'
import { StoreClient } from '../../../src/raft/store/client/store-client.ts'
import { simStorage, simulateAsync } from '../../../src/testing.ts'
import { collectWarnings } from '../../api/kit.ts'
import { upTo } from '../../services/flow/cluster.ts'
import { type GroupOptions, type Seen, type SimulatedGroup, withGroup } from './simulated-group.ts'

type Change<Value = number> = (value?: Value) => unknown
type Counts = { counts: number[] }
const addOne: Change = (count = 0) => count + 1
const takeLast: Change = (count = 1) => {
  if (count === 0) throw new Error('sold out')
  return count - 1
}
const once = (store: Store, id: unknown, change: Change<never> = addOne, options = {}) =>
  updateOnce(store, { key: 'k', requestId: `${id}`, ...options }, change as Change<unknown>)

function shopOf(group: SimulatedGroup, pid: number) {
  const { world } = group
  const store = group.stores.get(pid)!
  /** Subscribes to all calls in one task. */
  const together = (calls: Parameters<typeof order>[]) =>
    world.as(pid, () => calls.map((call) => order(...call)))
  const order = (id: unknown, change?: Change<never>, options?: object) =>
    group.record(pid, () => once(store, id, change, options))
  function outcomes(calls: Seen<{ isRepeat: boolean; value?: unknown }>[]) {
    group.until('all answers', () => calls.every(({ hasEnded }) => hasEnded))
    return calls.map(
      ({ values: [result], error }) =>
        error?.message ?? (result!.isRepeat ? 'repeat' : result!.value),
    )
  }
  const stored = () => group.call(6, (other) => other.get('k'))?.value
  const markers = () =>
    group.call(6, (other) => other.list('done/')).map(({ key }) => JSON.parse(key.slice(5))[1])
  /** Runs until the function has run, and its write is on the way. */
  function untilSent(change: { mock: { calls: unknown[] } }) {
    while (change.mock.calls.length === 0) world.run(0.5)
  }
  return { group, world, store, order, together, outcomes, stored, markers, untilSent }
}

describe.each([
  ['a member', 2],
  ['a client', 5],
])('at %s', (_, pid) => {
  const withShop = (work: (shop: ReturnType<typeof shopOf>) => void, options: GroupOptions = {}) =>
    withGroup(options, (group) => {
      group.call(pid, (store) => store.delete('none'))
      const shop = shopOf(group, pid)
      work(shop)
      expect(StoreClient.updatesOf(shop.store)![1].size).toBe(0)
    })

  it('applies the waiting calls in order, in as few transactions as they fit', () =>
    withShop(({ group, together, outcomes }) => {
      const watch = group.record(pid, (store) => store.watch('k'))
      expect(outcomes(together(upTo(100).map((id) => [id])))).toEqual(upTo(100).map((id) => id + 1))
      group.world.run(100)
      expect(watch.values).toMatchObject([{ value: 49 }, { value: 98 }, { value: 100 }])
    }))

  it('recognizes a repeat in the same transaction, in a later one, and at another node', () =>
    withShop(({ group, order, together, outcomes, stored }) => {
      expect(outcomes(together([['a'], ['a'], ['b']]))).toEqual([1, 'repeat', 2])
      const change = vi.fn(addOne)
      expect(group.first(order('a', change))).toStrictEqual({ isRepeat: true })
      expect(change).not.toHaveBeenCalled()
      const racing = [order('c'), group.record(6, (store) => once(store, 'c'))]
      expect([outcomes(racing).toSorted(), stored()]).toEqual([[3, 'repeat'], 3])
    }))

  const paying = (id: string, fingerprint?: string): [string, Change, object] => [
    id,
    addOne,
    { fingerprint },
  ]
  const reused = expect.stringContaining('requestId: "a" was used with another fingerprint')

  it('fails only the call that reuses an id, in the same transaction and in a later one', () =>
    withShop(({ together, outcomes, stored }) => {
      const calls = [paying('a', '5'), paying('a', ''), paying('a', '5'), paying('a')]
      expect(outcomes(together([...calls, paying('b', '6')]))).toEqual([
        1,
        reused,
        'repeat',
        'repeat',
        2,
      ])
      const later = together([...calls, paying('c', '6')])
      expect(outcomes(later)).toEqual(['repeat', reused, 'repeat', 'repeat', 3])
      expect([later[1]?.error, stored()]).toMatchObject([{ code: 'INVALID_ARGUMENT' }, 3])
    }))

  it('takes a marker without a fingerprint for a repeat', () =>
    withShop(({ group, together, outcomes }) => {
      group.call(6, (store) => store.put('done/["k","b"]', 'by hand'))
      const calls = [paying('a'), paying('a', '5'), paying('b', '5')]
      expect(outcomes(together(calls))).toEqual([1, 'repeat', 'repeat'])
      expect(outcomes(together(calls))).toEqual(['repeat', 'repeat', 'repeat'])
    }))

  it('stores a fingerprint in the form that other releases compare', () =>
    withShop(({ group, store, together, outcomes }) => {
      outcomes(together([paying('a', '5')]))
      expect(group.call(6, (other) => other.get('done/["k","a"]'))?.value).toBe(
        'fp1:Fm-CngFvIxWoCZ46',
      )
      expect(() => once(store, 'b', addOne, { fingerprint: 5 })).toThrow(
        'fingerprint: expected a string',
      )
    }))

  it('never runs the function of a reused id under retry', () =>
    withShop(({ group, store, order, outcomes }) => {
      outcomes([order(...paying('a', '5'))])
      const change = vi.fn(addOne)
      const retried = group.record(pid, () =>
        once(store, 'a', change, { fingerprint: '6' }).pipe(retry(3)),
      )
      expect(outcomes([retried, order('b')])).toEqual([reused, 2])
      expect(change).not.toHaveBeenCalled()
    }))

  it('shares its markers with applications that write their own', () =>
    withShop(({ group, order, outcomes }) => {
      group.call(6, (store) => store.put('done/["k","a"]', true, { ttlMs: 600_000 }))
      expect(outcomes([order('a'), order('b')])).toEqual(['repeat', 1])
      expect(group.call(6, (store) => store.get('done/["k","b"]'))?.value).toBe(true)
    }))

  it('leaves no marker of a refusal, and runs a refused call again under retry', () =>
    withShop(({ group, world, store, together, outcomes, markers }) => {
      expect(
        outcomes(
          together([
            ['a', takeLast],
            ['b', takeLast],
          ]),
        ),
      ).toEqual([0, 'sold out'])
      const retried = group.record(pid, () => once(store, 'b', takeLast).pipe(retry()))
      world.run(100)
      expect(markers()).toEqual(['a'])
      group.call(6, (other) => other.put('k', 5))
      expect(outcomes([retried])).toEqual([4])
    }))

  it('gives no refusal that rests on a value which is never stored', () =>
    withShop(({ group, together, outcomes, untilSent }) => {
      const [change, { leader }] = [vi.fn(takeLast), group]
      const calls = together([
        ['a', change],
        ['b', change],
      ])
      untilSent(change)
      group.record(leader, (store) => store.put('k', 9))
      expect(outcomes(calls)).toEqual([8, 7])
    }))

  it('applies nothing twice if the key was created and deleted since its read', () =>
    withShop(({ group, order, outcomes, untilSent }) => {
      const [change, { leader }] = [vi.fn(addOne), group]
      const call = order('a', change)
      untilSent(change)
      const then = [{ put: 'k', value: 1 }, { put: 'done/["k","a"]', value: true }, { delete: 'k' }]
      group.record(leader, (store) => store.transact({ then }))
      expect(outcomes([call])).toEqual(['repeat'])
    }))

  it('does not refuse a request by its own result if the read of its marker overtakes that of the key', () =>
    withShop(({ group, world, store, order, outcomes }) => {
      const access = StoreClient.accessOf(store as never)
      const read = access.read.bind(access)
      vi.spyOn(access, 'read').mockImplementationOnce((...query) =>
        timer(500).pipe(switchMap(() => read(...query))),
      )
      const call = order('a', takeLast)
      world.run(100)
      group.call(6, (other) => once(other, 'a', takeLast))
      expect(outcomes([call])).toEqual(['repeat'])
    }))

  it('is cold, and gives all subscribers one result', () =>
    withShop(({ group, world, store, stored }) => {
      const call = once(store, 'a')
      world.run(100)
      expect(stored()).toBeUndefined()
      const [leaving, staying] = world.as(
        pid,
        () =>
          [
            group.record(pid, () => call),
            group.record(pid, () => merge(call, call).pipe(repeat(2))),
          ] as const,
      )
      leaving.stop()
      world.run(100)
      expect(staying.values).toEqual(upTo(4).map(() => ({ isRepeat: false, value: 1 })))
    }))

  it.each([0, 500])('lets a subscription join the write that was left %i ms earlier', (awayMs) =>
    withShop(({ group, world, store, outcomes, untilSent }) => {
      const change = vi.fn(addOne)
      const call = once(store, 'a', change)
      const first = group.record(pid, () => call)
      untilSent(change)
      first.stop()
      world.run(awayMs)
      expect(outcomes([group.record(pid, () => call)])).toEqual([1])
      expect(change).toHaveBeenCalledOnce()
    }),
  )

  it('never applies a call that leaves before its function runs', () =>
    withShop(({ together, outcomes, markers }) => {
      const calls = together([
        ['a'],
        ['b', (count) => (calls[2]!.stop(), addOne(count))],
        ['c'],
        ['d'],
      ])
      calls[0]!.stop()
      expect([outcomes([calls[1]!, calls[3]!]), markers()]).toEqual([
        [1, 2],
        ['b', 'd'],
      ])
    }))

  it('keeps nothing of calls that time out in an outage', () =>
    withShop(({ group, world, store, stored }) => {
      world.partition(
        [pid],
        world.pids.filter((other) => other !== pid),
      )
      group.record(pid, () => once(store, 'a').pipe(timeout(500)))
      world.run(600)
      expect(StoreClient.updatesOf(store)![1].size).toBe(0)
      world.heal()
      world.run(3_000)
      expect(stored()).toBeUndefined()
    }))

  it('takes the newest calls once the oldest has waited for a second', () =>
    withShop(({ world, together, outcomes }) => {
      for (const member of [1, 2, 3]) world.inject(`disk ${member} slow 100ms`)
      const values = outcomes(together(upTo(735).map((id) => [id]))) as number[]
      const overtaken = values.findIndex((value, id) => value !== id + 1)
      expect(overtaken).toSatisfy((count: number) => count >= 98 && count % 49 === 0)
      expect(values.slice(-49)).toEqual(upTo(49).map((at) => overtaken + at + 1))
    }))

  it('returns to the oldest calls of a pool of workers after a stall', () =>
    withShop(({ group, world, store }) => {
      const waiting = new Set<number>()
      const work = (id: number) =>
        once(store, id).pipe(
          tap({ subscribe: () => waiting.add(id), next: () => waiting.delete(id) }),
        )
      const pool = group.record(pid, () => range(10_000).pipe(mergeMap(work, 60)))
      world.partition(
        [pid],
        world.pids.filter((other) => other !== pid),
      )
      world.run(1_100)
      world.heal()
      group.until('some attempts', () => pool.values.length >= 300)
      expect(Math.min(...waiting)).toBe(pool.values.length)
      pool.stop()
      world.run(100)
    }))

  it('does not pause between the calls of a serial writer', () =>
    withShop(({ group, world, store }) => {
      world.inject('delay 3ms')
      const updates = group.record(pid, () =>
        defer(() => store.update('other', () => 1)).pipe(repeat()),
      )
      const serial = group.record(pid, () => range(30).pipe(mergeMap((id) => once(store, id), 1)))
      group.until('all calls', () => serial.hasEnded)
      expect(updates.values.length).toBeLessThan(40)
    }))

  it.each([
    ['maxLeaseMs', addOne, { markerTtlMs: 600_001 }],
    ['maxMessageBytes', () => 'x'.repeat(70_000), {}],
  ])('keeps its transactions large beside many calls that exceed %s', (__, change, options) =>
    withShop(
      ({ group, together, outcomes, stored }) => {
        const watch = group.record(pid, (store) => store.watch('k'))
        outcomes(together(upTo(200).map((id) => (id % 10 === 0 ? [id, change, options] : [id]))))
        expect([stored(), watch.values.length]).toEqual([180, 5])
      },
      { limits: { maxMessageBytes: 65_536 }, store: { maxLeaseMs: 600_000 } },
    ),
  )

  it.each<[string, Change, object, RegExp]>([
    ['returns nothing', () => {}, {}, /returned no value/],
    [
      'returns a promise',
      () => ({ then() {} }),
      {},
      /synchronous function, but it returned a promise/,
    ],
    ['returns a function', () => addOne, {}, /^updateOnce: value/],
    [
      'breaks its schema',
      () => 'text',
      { schema: t.number },
      /^updateOnce: value: expected number/,
    ],
    ['cannot read the value', addOne, { schema: z.string() }, /"k" .* does not match the schema/],
    ['exceeds maxValueBytes', () => 'x'.repeat(2 ** 20), {}, /expected up to 1048576 bytes/],
    ['exceeds maxMessageBytes', () => 'x'.repeat(70_000), {}, /raise maxMessageBytes/],
    ['exceeds maxStoreBytes', () => 'x'.repeat(30_000), {}, /the store is full/],
    ['exceeds maxLeaseMs', addOne, { markerTtlMs: 600_001 }, /markerTtlMs: .* raise maxLeaseMs/],
  ])('fails only the call that %s', (__, change, options, message) =>
    withShop(
      ({ together, outcomes, markers }) => {
        const calls = together([['a'], ['b'], ['bad', change, options], ['c'], ['d']])
        expect(outcomes(calls)).toEqual([1, 2, expect.stringMatching(message), 3, 4])
        expect(markers()).toEqual(['a', 'b', 'c', 'd'])
      },
      { limits: { maxMessageBytes: 65_536 }, store: { maxStoreBytes: 20_000, maxLeaseMs: 600_000 } },
    ),
  )

  it('takes any id whose marker fits a key, also if their transaction would not fit a message', () =>
    withShop(
      ({ store, together, outcomes }) => {
        const ids = [...upTo(60).map((id) => `${id}`.padEnd(1_011, '-')), '\0"/', '\ud83d']
        expect(outcomes(together(ids.map((id) => [id])))).toEqual(ids.map((__, at) => at + 1))
        expect(() => once(store, 'é'.repeat(506))).toThrow('its marker takes 1025 bytes')
      },
      { limits: { maxMessageBytes: 65_536 } },
    ))

  it('stores a result as returned, and gives the next function a decoded copy', () =>
    withShop(({ together, outcomes, stored }) => {
      const options = { schema: z.object({ counts: z.array(z.string().transform(Number)) }) }
      const append: Change<Counts> = ({ counts } = { counts: [0] }) => ({
        counts: [...counts, counts.at(-1)! + 1].map(String),
      })
      const spoil: Change<Counts> = (value) => takeLast((value!.counts.length = 0))
      const results = outcomes(
        together([
          ['a', append, options],
          ['b', spoil],
          ['c', append, options],
        ]),
      )
      expect(results).toEqual([{ counts: ['0', '1'] }, 'sold out', { counts: ['0', '1', '2'] }])
      expect(stored()).toEqual(results[2])
    }))

  it('keeps the expiry of the key, and gives each marker its own', () =>
    withShop(({ group, world, together, outcomes, stored, markers }) => {
      group.call(6, (store) => store.put('k', 5, { ttlMs: 1_000 }))
      expect(outcomes(together([['a', addOne, { markerTtlMs: 1_000 }], ['b']]))).toEqual([6, 7])
      world.run(3_000)
      expect([stored(), markers()]).toEqual([undefined, ['b']])
    }))

  it('runs each function and subscriber in the context of its caller', () =>
    withShop(({ group, store, outcomes }) => {
      const user = new AsyncLocalStorage<string>()
      const seen: unknown[] = []
      const call = (name: string) =>
        once(store, name, () => user.getStore()).pipe(tap(() => seen.push(user.getStore())))
      const names = ['ann', 'bob', 'cy']
      const calls = names.map((name) =>
        group.record(
          pid,
          () =>
            new Observable<never>((subscriber) =>
              user.run(name, () => call(name).subscribe(subscriber as never)),
            ),
        ),
      )
      expect([outcomes(calls), seen]).toEqual([names, names])
    }))

  it('finishes its waiting calls at a close, and fails later ones', () =>
    withShop(({ group, world, store, order, together, outcomes, stored }) => {
      const calls = together(upTo(120).map((id) => [id]))
      world.as(pid, () => void store.close())
      world.run(1)
      const late = order('late')
      expect(outcomes(calls).at(-1)).toBe(120)
      expect(() => group.first(late)).toThrow(expect.objectContaining({ code: 'CLOSED' }))
      expect(stored()).toBe(120)
    }))

  it('takes turns with the updates of its handle', () =>
    withShop(({ group, store, order }) => {
      const loop = defer(() => store.update('k', () => 1)).pipe(repeat())
      group.record(pid, () => merge(loop, loop))
      const change = vi.fn(addOne)
      group.first(order('a', change), 'its turn', 200)
      expect(change).toHaveBeenCalledOnce()
    }))
})

it('takes a refused markerTtlMs once the members have raised maxLeaseMs', () => {
  const store = { maxLeaseMs: 600_000 }
  withGroup({ store }, (group) => {
    const order = () =>
      group.call(5, (client) => once(client, 'a', addOne, { markerTtlMs: 700_000 }))
    expect(order).toThrow('raise maxLeaseMs')
    store.maxLeaseMs = 700_000
    for (const pid of group.members) {
      group.world.crash(pid)
      group.world.restart(pid)
      group.open(pid)
      group.world.run(3_000)
    }
    expect(order().value).toBe(1)
  })
})

it('lets other work run between slow functions', () =>
  withGroup({}, (group) => {
    let workedMs = 0
    const scheduler = {
      now: () => group.world.nowMs + workedMs,
      schedule: asyncScheduler.schedule.bind(asyncScheduler),
    }
    const store = group.world.as(4, (node) =>
      connectStore(node, { group: 's', members: [1], scheduler }),
    )
    const slow: Change = (count) => ((workedMs += 40), addOne(count))
    const watch = group.record(4, () => store.watch('k'))
    group.record(4, () => merge(...upTo(7).map((id) => once(store, id, slow))))
    group.world.run(1_000)
    expect(watch.values).toMatchObject([{ value: 3 }, { value: 6 }, { value: 7 }])
  }))

it('names a key that other writers keep changing first', () => {
  const warnings = collectWarnings()
  withGroup({}, (group) => {
    group.world.inject('delay 50ms')
    group.record(group.leader, (store) =>
      defer(() => store.put('k', 0)).pipe(repeat({ delay: 20 })),
    )
    group.record(5, (store) => once(store, 'a'))
    group.world.run(1_000)
    group.world.inject('partition 1,2,3,4,6|5')
    group.world.run(4_000)
    group.world.heal()
    group.world.inject('delay 50ms')
    group.world.run(2_000)
    expect(warnings, 'an outage is no conflict').toEqual([])
    group.world.run(5_000)
  })
  expect(warnings).toEqual([expect.stringMatching(/"k" has met conflicts .* oneOf/)])
})

it('leaves no unhandled rejection of an async function', () =>
  simulateAsync({ peers: 1 }, async (world) => {
    const call = world.as(1, async (node, local) => {
      const store = openStore(node, { group: 's', members: [1], storage: simStorage(local) })
      return await once(store, 'a', async () => takeLast(0))
    })
    await expect(call).rejects.toThrow('but it returned a promise')
    await world.sleep(100)
  }))

it('says what is wrong with its arguments', () =>
  withGroup({}, (group) => {
    const store = group.stores.get(5)!
    const typed = group.world.as(4, (node) =>
      connectStore(node, { group: 's', members: [1], schema: z.number() }),
    )
    for (const wrong of [store.view('a/'), store.view(''), undefined])
      expect(() => once(wrong as never, 'a')).toThrow('instead of a view, pass its store')
    expect(() => once(typed, 'a')).toThrow('pass the option schema to updateOnce')
    expect(() => once(store, 'a', 1 as never)).toThrow('change: expected a function')
    const wrongOptions = [
      { requestId: '' },
      { requestId: 7 },
      { key: '' },
      { schema: {} },
      { markerTtlMs: 0 },
      { ttlMs: 5 },
    ]
    for (const options of wrongOptions)
      expect(() => once(store, 'a', addOne, options)).toThrow(
        `updateOnce: ${Object.keys(options)[0]}: `,
      )
  }))

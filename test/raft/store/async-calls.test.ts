/** A store as async code uses it, on the memory transport and real files. */
import * as t from 'io-ts'
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { type ClusterNode, createNode } from '../../../src/index.ts'
import {
  type RejectedEntry,
  type Store,
  connectStore,
  fileStorage,
  openStore,
} from '../../../src/raft.ts'
import { filter, firstValueFrom as first, takeUntil } from 'rxjs'
import { once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import { allowWarnings } from '../../support/warnings.ts'
import { tempFolder } from '../../../tools/harness/temp-folder.js'

const LONG = { ttlMs: 600_000 }
const GROUP = { group: 's', members: [0] }
const peers = [0, 1, 2].map((pid) => ({ pid, endpoint: `inproc://async-store-${pid}` }))
let folder: string
let nodes: ClusterNode[]
let member: Store
let client: Store

beforeEach(async () => {
  folder = tempFolder()
  const start = (pid: number) =>
    createNode(
      { peers },
      pid,
      pid === 2 ? { closeTimeoutMs: 50, maxMessageBytes: 2_048, maxMessageValues: 32 } : {},
    )
  nodes = await Promise.all([0, 1, 2].map(start))
  member = openStore(nodes[0]!, { ...GROUP, storage: fileStorage(folder) })
  await first(member.get('none'))
  client = connectStore(nodes[1]!, GROUP)
})

afterEach(async () => {
  await client.close()
  await member.close()
  await Promise.all(nodes.map((node) => node.close()))
  vi.restoreAllMocks()
})

const until = (holds: () => unknown) => vi.waitUntil(holds, { timeout: 30_000, interval: 5 })

describe('an async job', () => {
  it.each(['subscriber', 'store', 'node'])(
    'keeps its lock to its end when its %s leaves', { tags: 'slow' },
    async (who) => {
      let hasBegun = false
      const job = client.singleton(
        'job',
        async ({ signal }) => {
          hasBegun = true
          await once(signal, 'abort')
          await sleep(100)
          await first(client.put('checkpoint', 'saved'))
        },
        LONG,
      )
      const subscription = job.subscribe({ error: () => {} })
      await until(() => hasBegun)
      if (who === 'subscriber') subscription.unsubscribe()
      else void (who === 'store' ? client : nodes[1]!).close()
      const seen = await member.withLock('job', () => member.get('checkpoint'), LONG)
      expect(seen?.value).toBe('saved')
    },
  )

  it('that outlasts the closing deadline is reported, and keeps its lock', async () => {
    const warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
    const store = connectStore(nodes[2]!, GROUP)
    const job = vi.fn((_lock: { lease: number }) => new Promise(() => {}))
    store.singleton('stuck', job, LONG).pipe(takeUntil(store.closing)).subscribe()
    await until(() => job.mock.calls.length > 0)
    await store.close()
    expect(warn.mock.calls.join()).toMatch(/"stuck" was still running when close\(\) timed out.* without a leader/)
    const [lock] = job.mock.calls[0]!
    await expect(first(member.put('a', lock, { lease: lock }))).resolves.toBeDefined()
  })

  it('runs alone under withLock, which has its result or its error', async () => {
    let running = 0
    const job = async () => {
      running++
      await sleep(5)
      return running--
    }
    const results = await Promise.all(
      [member, client, client].map((s) => s.withLock('a', job, LONG)),
    )
    expect(results).toEqual([1, 1, 1])
    const failing = client.withLock('a', () => Promise.reject(new Error('no')), LONG)
    await expect(first(failing)).rejects.toThrow('no')
    expect(await member.withLock('a', job, LONG)).toBe(1)
  })
})

describe('update', () => {
  it('loses no concurrent change, and writes once per call', async () => {
    // On a slow disk, the last of 40 updates waits long enough for this warning.
    allowWarnings(/behind other updates of that key/)
    const add = (store: Store) =>
      store.view('n/', { schema: t.number }).update('a', async (n = 0) => n + 1)
    const updates = Array.from({ length: 40 }, (_, at) => add(at % 2 === 0 ? member : client))
    await Promise.all([...updates, ...updates.map((update) => first(update))])
    expect(await add(client)).toEqual({ value: 41, revision: 41 })
  })

  it("keeps the key's lease, and refuses a change that returns nothing", async () => {
    await client.withLock(
      'a',
      async (lease) => {
        await first(client.put('a', 1, { lease }))
        await client.update('a', () => 2)
        await expect(first(client.update('a', () => {}))).rejects.toThrow('returned no value')
        expect(await first(client.get('a'))).toMatchObject({ value: 2, lease: lease.lease })
      },
      LONG,
    )
  })
})

it('a view reports values that do not match, and goes on without them', async () => {
  const rejected: RejectedEntry[] = []
  const view = client.view('w/', { schema: t.number, rejected: (one) => rejected.push(one) })
  for (const key of ['a', 'b']) await first(view.put(key, 1))
  const maps: unknown[] = []
  view
    .watchMap()
    .pipe(takeUntil(client.closing))
    .subscribe((one) => maps.push([...one.keys()]))
  await until(() => maps.length === 1)
  await first(member.put('w/a', 'typo'))
  await until(() => maps.length === 2)
  expect(maps).toEqual([['a', 'b'], ['b']])
  expect(rejected).toMatchObject([
    {
      entry: { key: 'a', value: 'typo' },
      issues: [/number/].map((one) => expect.stringMatching(one)),
    },
  ])
  expect(await first(view.list('', { limit: 1 }))).toMatchObject([{ key: 'b' }])
  await expect(first(view.update('a', () => 1))).rejects.toMatchObject({ code: 'VALUE_INVALID' })
  // @ts-expect-error
  expect(() => view.put('a', 'text')).toThrow('expected number')
})

it('options that would change a write are honoured or refused', async () => {
  const loose = client as unknown as Record<string, (...args: unknown[]) => unknown>
  const calls: [string, ...unknown[]][] = [
    ...[{ ifRevision: 7 }, { revision: 7 }, { ttl: 5 }, { ttlMs: 0 }, { ttlMs: 5, lease: 1 }, { leas: 1 }, { lease: {} }, Object.create({ ttl: 5 }), 500].map(
      (one): [string, ...unknown[]] => ['put', 'a', 1, one],
    ),
    ['delete', 'a', { ifRevision: 7 }],
    ['cas', 'a', { ifRevision: 0, ttl: 5 }, 1],
    ['delete', 'a', { ttlMs: 5 }],
    ['transact', { then: [{ delete: 'a', ttlMs: 5 }] }],
    ['transact', { then: [{ delete: 'a', lease: { lease: 1 } }] }],
    ['transact', { if: [{ key: 'a', ifRevision: 0, lease: { lease: 1 } }], then: [] }],
    ['transact', { when: [], then: [] }],
    ['transact', { if: { key: 'a', ifRevision: 7 }, then: [] }],
    ['transact', { then: [], otherwise: [] }],
    ['transact', { then: [] }, { lease: 1 }],
    ['transact', { then: [{ put: 'a', val: 1 }] }],
    ['transact', { then: [{ put: 'a', value: 1, ifRevision: 7 }] }],
  ]
  for (const [call, ...args] of calls) {
    expect(() => loose[call]!(...args), JSON.stringify(args)).toThrow(`${call}: `)
  }
  expect(() => loose['transact']!({ then: [{ type: 'put', key: 'a', value: 1 }] })).toThrow('type: unknown option')
  expect(() => loose['transact']!({ then: [{ put: 'a', valeu: 'private' }] })).toThrow(/valeu: unknown option \(did you mean value\?\)$/)
  const unknown = [{ id: 1 }, { timeToLive: 5 }, { tllMs: 5 }, { lifetimeMs: 5 }, { lock: {} }, { fence: 7 }, { token: 7 }]
  for (const options of unknown) {
    const refusal = `${Object.keys(options)[0]}: unknown option`
    expect(() => loose['put']!('a', 1, options)).toThrow(refusal)
    expect(() => loose['cas']!('a', { ifRevision: 0 }, 1, options)).toThrow(refusal)
    expect(() => loose['update']!('a', () => 1, options)).toThrow(refusal)
    expect(() => loose['delete']!('a', options)).toThrow(refusal)
    expect(() => loose['deletePrefix']!('a', options)).toThrow(refusal)
    expect(() => loose['transact']!({ then: [{ put: 'a', value: 1, ...options }] })).toThrow(refusal)
  }
  await client.withLock('a', (lock) => client.put('a', 1, { lease: lock }), LONG)
  await first(client.watchMap().pipe(filter(({ size }) => size === 0)))
})

it('a write takes a whole lock for its lease, and a whole entry in a condition', async () => {
  await client.withLock(
    'a',
    async (lock) => {
      await client.put('a', 1, lock as never)
      const entry = (await client.get('a'))!
      expect(entry.lease).toBe(lock.lease)
      const condition = { ...entry, ifRevision: entry.revision }
      expect(await client.transact({ if: [condition], then: [] })).toMatchObject({ isDone: true })
      expect(await client.cas('a', condition, 2)).toMatchObject({ isDone: true })
      expect(await client.cas('a', condition, 3)).toMatchObject({ isDone: false })
      expect(() => client.put('a', 3, entry as never)).toThrow('unknown option')
      expect(() => (client.delete as (...args: unknown[]) => unknown)('a', lock)).toThrow('unknown option')
    },
    LONG,
  )
})

it('a store leaves early envelopes to the application', async () => {
  await first(nodes[1]!.deliver({ pid: 0, msg: 'hi' }))
  await first(client.put('a', 1))
  expect((await first(nodes[0]!.inbox)).msg).toBe('hi')
}, 20_000)

it('a client with lower limits than its member fails only the calls that cannot travel', async () => {
  const value = Array.from({ length: 200 }, (_, at) => at)
  const small = connectStore(nodes[2]!, GROUP)
  await first(member.put('large', 'x'.repeat(5_000)))
  await Promise.all(value.map((at) => first(small.put(`k/${at}`, value))))
  const results = await Promise.allSettled(
    ['large', 'k/7'].flatMap((key) => [
      first(small.get(key)),
      first(small.watch(key, { from: 1 })),
    ]),
  )
  const refused = { reason: { message: expect.stringMatching(/^the reply for the key "large" is .* maxMessageBytes/) } }
  expect(results).toMatchObject([refused, refused, { value: { value } }, { value: { value } }])
  expect((await first(small.watchMap('k/'))).size).toBe(200)
})

it("a member's node closes without a warning while a client watches", async () => {
  const warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  client.watch('quiet').pipe(takeUntil(client.closing)).subscribe()
  await first(client.put('a', 1))
  await nodes[0]!.close()
  await member.close()
  expect(warn.mock.calls.join()).not.toContain('sends no envelope')
})

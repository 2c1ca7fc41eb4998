/** Backups, restores and recoveries of keys with `ttlMs`, and of the markers of `updateOnce`. */
import { copyFileSync, cpSync, readFileSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { concatMap, firstValueFrom as first, from, shareReplay } from 'rxjs'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { type Store, backupStore, recoverReplica, restoreStore, updateOnce } from '../../../src/raft.ts'
import { StoreClient } from '../../../src/raft/store/client/store-client.ts'
import type { StoreCommand } from '../../../src/raft/store/state/store-command.ts'
import { fixture } from '../../compatibility/fixtures.ts'
import { contentOf, failure, localGroup } from './local-group.ts'

const DAY_MS = 86_400_000
const accessOf = (store: Store) => StoreClient.accessOf(store as never)
const warningsOf = (store: Store) => vi.spyOn(accessOf(store), 'warn').mockReturnValue()
const sell = (store: Store, key: string) => updateOnce(store, { key, requestId: 'order' }, (count) => (count as number) - 1)

/** Fills a store with both kinds of key. `a/stock` expires, and sorts before its marker. */
async function fill(store: Store, sessions: number) {
  await store.put('a/stock', 10, { ttlMs: DAY_MS })
  await store.put('stock', 10)
  await Promise.all([sell(store, 'a/stock'), sell(store, 'stock')])
  await Promise.all(Array.from({ length: sessions }, (_, at) => store.put(`sessions/${at}`, at, { ttlMs: DAY_MS + at })))
  return contentOf(store)
}

async function holdLeasedKey(store: Store) {
  const held = store.lease(60_000).pipe(concatMap((lease) => store.put('online', true, { lease })), shareReplay({ refCount: true }))
  const holding = held.subscribe({ error() {} })
  onTestFinished(() => holding.unsubscribe())
  await first(held)
}

/** Saves a filled store, and returns an empty one with a client. */
async function saved(sessions: number, options = {}) {
  const group = await localGroup()
  const [source, file] = [group.store('a'), group.path('file')]
  const content = await fill(source, sessions)
  await backupStore(source, file)
  return { ...group, source, file, content, target: group.store('b', options), remote: group.client('b') }
}

it.each(['member', 'client', 'recovery to a backup', 'recovery to a group'])(
  'a %s keeps the keys that expire, with their time, and leaves out those of lease()',
  async (way) => {
    const { store, client, path } = await localGroup()
    const [source, file] = [store('a'), path('file')]
    const content = await fill(source, 2_500)
    await holdLeasedKey(source)
    await source.put('code', 1234, { ttlMs: 300_000 })
    const floor = Date.now() * 1_000
    let summary
    if (way.startsWith('recovery')) {
      // Copy the folder, because closing the store would revoke the lease.
      await source.replica.snapshot()
      cpSync(path('a', '1'), path('copy'), { recursive: true, filter: (name) => !name.includes('lock') })
      summary = await recoverReplica(path('copy'), way.endsWith('group') ? { to: path('b'), group: 'b' } : { backup: file })
    } else summary = await backupStore(way === 'member' ? source : client('a'), file)
    expect(summary.leasedKeys).toBe(1)
    const target = store('b')
    if (!way.endsWith('group')) {
      expect(await restoreStore(way === 'client' ? client('b') : target, file)).toEqual({ keys: 2_505, revision: expect.any(Number) })
      expect((await target.list('')).every(({ revision }) => revision > floor)).toBe(true)
    }
    expect(await contentOf(target)).toEqual({ ...content, code: 1234 })
    expect(await Promise.all([sell(target, 'stock'), sell(target, 'a/stock')])).toEqual([{ isRepeat: true }, { isRepeat: true }])
    // The clock entries of a later leader let the time pass.
    const pass = (atMs: number) => first(accessOf(target).upkeep({ type: 'time', leader: Number.MAX_SAFE_INTEGER, atMs }))
    for (const atMs of [0, 0, 230_000]) await pass(atMs)
    expect(await contentOf(target)).toEqual({ ...content, code: 1234 })
    await pass(305_000)
    expect(await contentOf(target)).toEqual(content)
  },
)

it('skips and counts the keys that have expired since the backup', async () => {
  const { file, target } = await saved(5)
  vi.useFakeTimers({ toFake: ['Date'], now: Date.now() + DAY_MS / 2, shouldAdvanceTime: true })
  onTestFinished(() => void vi.useRealTimers())
  expect(await restoreStore(target, file)).toMatchObject({ keys: 7, expiredKeys: 2 })
  expect(await target.list('done/')).toEqual([])
})

it('counts the expiring keys that a member of 0.16.0 cannot describe', async () => {
  const { source, file } = await saved(5)
  const access = accessOf(source)
  const read = access.read.bind(access)
  vi.spyOn(access, 'read').mockImplementation((query, mode) =>
    read(query.type === 'get' && query.key.includes('remaining') ? { ...query, key: 'none' } : query, mode),
  )
  expect(await backupStore(source, file)).toMatchObject({ keys: 1, leasedKeys: 8 })
})

it('writes the other keys if a lease runs out before its write', async () => {
  const { store, path } = await localGroup()
  const [target, file] = [store('a'), path('file')]
  await target.get('none')
  const lines = [2_000, DAY_MS].map((ms, at) => ({ key: `k/${at}`, expiresAtMs: Date.now() + ms, value: 1 }))
  writeFileSync(file, [{ group: 'a', revision: 2, keys: 2 }, ...lines].map((line) => JSON.stringify(line)).join('\n'))
  const access = accessOf(target)
  const upkeep = access.upkeep.bind(access)
  let isSlow = true
  vi.spyOn(access, 'upkeep').mockImplementation((command) => {
    if (command.type !== 'transact' || !isSlow) return upkeep(command)
    isSlow = false
    return from(sleep(5_000)).pipe(concatMap(() => upkeep(command)))
  })
  await restoreStore(target, file)
  await expect.poll(() => contentOf(target), { timeout: 20_000 }).toEqual({ 'k/1': 1 })
})

describe('a restore that is interrupted', () => {
  it('shows no effect without its marker, and completes when it runs again, after any command', async () => {
    const { file, content, store, client } = await saved(3)
    for (let count = 1, isDone = false; !isDone; count++) {
      const [target, remote] = [store(`b${count}`), client(`b${count}`)]
      const warn = warningsOf(remote)
      const access = accessOf(remote)
      const upkeep = access.upkeep.bind(access)
      let sent = 0
      // As after a kill, no later command is sent.
      const spy = vi.spyOn(access, 'upkeep').mockImplementation((command: StoreCommand) => {
        if (sent++ < count) return upkeep(command)
        return upkeep({ type: 'none' } as never)
      })
      isDone = await restoreStore(remote, file).then(() => true, () => false)
      spy.mockRestore()
      const keys = Object.keys(await contentOf(target))
      for (const key of ['stock', 'a/stock'].filter((one) => keys.includes(one))) {
        expect(keys).toContain(`done/["${key}","order"]`)
      }
      if (!isDone && keys.length > 0) expect(warn).toHaveBeenCalledWith(expect.stringContaining('run it again'))
      expect(await restoreStore(remote, file)).toMatchObject({ keys: 7 })
      expect(await contentOf(target)).toEqual(content)
      await Promise.all([remote.close(), target.close()])
    }
  })

  it.each<[string, (store: Store) => PromiseLike<unknown>]>([
    ['another key', (store) => store.put('z', 1, { ttlMs: DAY_MS })],
    ['another value', (store) => sell(store, 'a/stock').then(() => store.put('a/stock', 8, { ttlMs: DAY_MS }))],
    ['a key that was made permanent', (store) => store.put('a/stock', 9)],
  ])('needs overwrite once the store has %s', async (_, write) => {
    const { file, target } = await saved(3)
    warningsOf(target)
    const onProgress = ({ phase, keys }: { phase: string; keys: number }) => {
      if (phase === 'restoring' && keys === 7) throw new Error('stop')
    }
    await expect(restoreStore(target, file, { onProgress })).rejects.toThrow('stop')
    await write(target)
    const before = await target.list('')
    await expect(restoreStore(target, file)).rejects.toMatchObject(failure('RESTORE_FAILED', 'not empty'))
    expect(await target.list('')).toEqual(before)
  })

  it('is not mistaken for the store that was saved, or for one that has since lost a key', async () => {
    const { file, source, store } = await saved(3)
    await source.put('other', 1)
    await backupStore(source, file)
    await expect(restoreStore(source, file)).rejects.toThrow('not empty')
    for (const key of ['stock', 'sessions/1']) {
      const target = store(key.replace('/', '-'))
      await restoreStore(target, file)
      await target.delete(key)
      await expect(restoreStore(target, file)).rejects.toThrow('not empty')
    }
  })
})

it.each([
  [{ maxLeaseMs: 600_000 }, failure('RESTORE_FAILED', 'raise maxLeaseMs')],
  [{ maxStoreBytes: 35_000 }, failure('STORE_FULL', 'raise maxStoreBytes')],
])('a restore beyond %j writes nothing', async (limits, error) => {
  const { file, target, remote } = await saved(2_500, limits)
  await expect(restoreStore(remote, file)).rejects.toMatchObject(error)
  expect(await first(target.watchAll(''))).toEqual({ type: 'state', entries: [], revision: 0 })
})

it('a restore writes nothing if an expiring key does not fit into a message', async () => {
  const { source, file } = await saved(3)
  await source.put('large', 'x'.repeat(20_000), { ttlMs: DAY_MS })
  await backupStore(source, file)
  const { store, client } = await localGroup({ maxMessageBytes: 8_192 })
  const target = store('b')
  await expect(restoreStore(client('b'), file)).rejects.toMatchObject(failure('RESTORE_FAILED', 'raise maxMessageBytes'))
  expect(await target.list('')).toEqual([])
})

it('restored keys that expire at almost the same time share a lease', async () => {
  const { file, target } = await saved(1_000)
  await restoreStore(target, file)
  expect(new Set((await target.list('')).map(({ lease }) => lease)).size).toBeLessThan(200)
})

it('a restore counts the keys that it replaces only once', async () => {
  const { file, target, content } = await saved(2_500, { maxStoreBytes: 45_000 })
  warningsOf(target)
  await restoreStore(target, file)
  await target.put('sessions/0', 1)
  await restoreStore(target, file, { overwrite: true })
  expect(await contentOf(target)).toEqual(content)
})

describe('a backup keeps the file that it replaces', () => {
  const keptOf = (path: () => string) => readdirSync(path()).filter((name) => name.endsWith('.kept'))

  it.each(['linearizable', 'local'] as const)('if the group was founded again, with read: %s', async (read) => {
    const { store, client, path } = await localGroup()
    const [former, file] = [store('a'), path('file')]
    await former.put('a', 1)
    await backupStore(former, file, { read })
    await backupStore(client('a'), file, { read })
    await former.close()
    await recoverReplica(path('a', '1'), { backup: file })
    expect(keptOf(path)).toEqual([])
    const before = readFileSync(file, 'utf8')
    rmSync(path('a'), { recursive: true })
    const founded = store('a', {}, 2)
    for (const value of [1, 2]) await founded.put('b', value)
    const remote = client('a', [2])
    const warn = warningsOf(remote)
    await backupStore(remote, file, { read })
    expect(warn.mock.calls).toEqual([[expect.stringContaining('belongs to a different group')]])
    expect(readFileSync(path('file.1.kept'), 'utf8')).toBe(before)
  })

  it.each([
    ['0.16.0 wrote it', (file: string) => copyFileSync(fixture('0.16.0/backup.jsonl'), file)],
    ['a later release wrote it', (file: string) => writeFileSync(file, '{"version":9,"group":"store","revision":1,"keys":1,"new":1}\n')],
  ])('once, if %s', async (_, write) => {
    const { store, path } = await localGroup()
    const source = store('store')
    await fill(source, 50)
    const warn = warningsOf(source)
    write(path('file'))
    await backupStore(source, path('file'))
    await backupStore(source, path('file'))
    expect(warn.mock.calls).toEqual([[expect.stringContaining('may belong to a different group')]])
    expect(keptOf(path)).toHaveLength(1)
  })
})

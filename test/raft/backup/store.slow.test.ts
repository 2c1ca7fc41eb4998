import {
  appendFileSync,
  lstatSync,
  readFileSync,
  readdirSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { gzipSync } from 'node:zlib'
import { firstValueFrom as first, shareReplay, take, toArray } from 'rxjs'
import { expect, it, vi } from 'vitest'
import { backupStore, restoreStore } from '../../../src/raft.ts'
import { StoreClient } from '../../../src/raft/store/client/store-client.ts'
import { contentOf, failure, localGroup, unversioned } from './local-group.ts'

const MIB = 1024 * 1024
const VALUES = {
  scalars: [null, true, 0.1, -0, NaN, -Infinity, 2 ** 53, 1e20, 1e300, 5n, 2n ** 64n - 1n, ''],
  dates: [new Date(0), new Date(-8.64e15), new Date(NaN)],
  nothing: undefined,
  tags: [{ $date: 'x' }, { $object: { $bigint: '1' } }, { a: undefined }, Uint8Array.of(0, 255)],
  ' \n\r\u2028\u0085\uFEFF😀': '\uFFFD\u202E"\\',
  deep: Array.from({ length: 96 }).reduce((inner) => [inner], 1),
  complex: Array.from({ length: 65_000 }, () => 1),
  ['é'.repeat(512)]: '\0'.repeat(MIB - 5),
}

it('restores values of every type and of the largest size, without leased keys', async () => {
  const { store, client, path } = await localGroup()
  const [source, target] = [store('a'), store('b')]
  const bytes = new Uint8Array(MIB - 5).fill(7)
  for (const [key, value] of Object.entries({ ...VALUES, bytes }))
    await first(source.put(key, value))
  const lease = await first(source.lease(60_000).pipe(shareReplay(1)))
  const { revision } = await first(source.put('leased', 1, { lease }))
  expect(await backupStore(client('a'), path('file'))).toEqual({ group: 'a', revision, keys: 9, leasedKeys: 1 })
  await restoreStore(client('b'), path('file'))
  const { bytes: restored, ...others } = await contentOf(target)
  expect(others).toStrictEqual(VALUES)
  expect(Buffer.compare(restored as Uint8Array, bytes)).toBe(0)
  for (const name of ['file', 'a/1/identity', 'a/1/log-00000001'])
    expect(statSync(path(name)).mode & 0o777).toBe(0o600)
})

it('refuses a bad file with the cause, and accepts one that an editor has saved', async () => {
  const { store, path } = await localGroup()
  const [source, target, file] = [store('a'), store('b'), path('file')]
  for (const key of 'abc') await first(source.put(key, 'old'))
  await backupStore(source, file)
  const good = readFileSync(file, 'utf8')
  for (const [content, cause] of [
    ['', 'is empty'],
    [good.replace(/.*\n$/, ''), 'lists a key count of 3, but the file has 2'],
    [good.slice(0, -5), 'line 4: expected a key'],
    [good.replace('old', 'new'), 'checksum'],
    [good.replace('"revision":3', '"revision":2'), 'checksum'],
    [good.replace('"version":2', '"version":3'), 'has format version 3'],
    [good.replace(/"founding":\d+/, '"founding":1'), 'checksum'],
    [unversioned(1).replace('"value"', '"expiresAtMs":"tomorrow","value"'), 'line 2: expected whole milliseconds'],
    [good.replace(/,"sha256":"\w+"/, ''), 'or neither'],
    [good.replace(/.*\n/, ''), 'line 1: expected the header'],
    ['{"peers":[]}', 'expected the header'],
    [gzipSync(good), 'compressed'],
    [Buffer.from(unversioned(1, 'é'), 'latin1'), 'line 2: this is not UTF-8 text'],
    [unversioned(2).replace(/.*\n$/, ''), 'truncated'],
    [unversioned(2).replace('value', 'Value'), '"value" is missing'],
    [unversioned(2).replace('k/1', '\\u0000lock/a'), 'line 3: key'],
    [unversioned(2).replace('k/1', 'k/0'), 'line 3: the previous line has the same key'],
    [unversioned(1, 7).replace('7', '12345678901234567891'), 'rounded'],
    [unversioned(1, 'x'.repeat(MIB)), 'line 2: value'],
  ] as const) {
    writeFileSync(file, content)
    await expect(restoreStore(target, file)).rejects.toMatchObject(failure('BACKUP_INVALID', cause))
  }
  await expect(restoreStore(target, path('none'))).rejects.toThrow('no such file')
  await expect(restoreStore(target, path('a'))).rejects.toThrow('is a directory')
  expect(await first(target.watchAll(''))).toEqual({ type: 'state', entries: [], revision: 0 })
  for (const end of ['\r', ' \r\n\r\n']) {
    writeFileSync(file, `\uFEFF${good.replaceAll('\n', end)}`)
    expect(await restoreStore(target, file, { overwrite: true })).toMatchObject({ keys: 3 })
  }
})

it('merges under open watches and locks, and reuses no token in a second restore', async () => {
  const { store, client, path } = await localGroup()
  const [target, second, file] = [store('a'), store('b'), path('file')]
  writeFileSync(file, unversioned(2))
  const remote = client('a')
  const warn = vi.spyOn(StoreClient.accessOf(remote as never), 'warn').mockReturnValue()
  const held = remote.lock('job', { ttlMs: 60_000 }).pipe(shareReplay({ refCount: true }))
  const holding = held.subscribe()
  const lock = await first(held)
  const waiter = first(target.lock('job', { ttlMs: 60_000 }))
  const watches = [target, remote].map((one) =>
    first(one.watch('', { from: 2 }).pipe(take(4), toArray())),
  )
  await first(remote.put('k/0', 'leased', { lease: lock }))
  await expect(restoreStore(remote, file)).rejects.toThrow('the store is not empty')
  const floor = Date.now() * 1_000
  const { revision } = await restoreStore(remote, file, { overwrite: true })
  expect(warn).toHaveBeenCalledWith(expect.stringContaining('"job"'))
  expect(revision).toBeGreaterThan(floor)
  await first(remote.put('after', 1, { lease: lock }))
  for (const watch of watches) {
    expect(await watch).toMatchObject([
      { value: 'leased' },
      { key: 'k/0', value: 1, created: 2, hasMore: true },
      { key: 'k/1', revision },
      { key: 'after' },
    ])
  }
  holding.unsubscribe()
  const { token } = await waiter
  expect(token).toBeGreaterThan(revision)
  expect(await contentOf(target)).toEqual({ 'k/0': 1, 'k/1': 1 })
  await expect(first(target.watch('', { from: 500 }))).rejects.toMatchObject({
    code: 'REVISION_COMPACTED',
  })
  await restoreStore(second, file)
  expect((await first(second.lock('job', { ttlMs: 60_000 }))).token).toBeGreaterThan(token)
})

it('writes nothing if it is aborted, the file changes, or the keys do not fit', async () => {
  const { store, path } = await localGroup()
  const [target, file] = [store('a', { maxStoreBytes: 100_000 }), path('file')]
  const midway = (act: () => void) => ({
    onProgress: ({ phase, keys }: { phase: string; keys: number }) => {
      if (phase === 'restoring' && keys === 2_000) act()
    },
  })
  writeFileSync(file, unversioned(8_000))
  const stop = new AbortController()
  await expect(
    restoreStore(target, file, { signal: stop.signal, ...midway(() => stop.abort('no')) }),
  ).rejects.toBe('no')
  await expect(
    restoreStore(
      target,
      file,
      midway(() => appendFileSync(file, '{"key":"z","value":1}')),
    ),
  ).rejects.toThrow('extra lines')
  writeFileSync(file, unversioned(5_000, 'x'.repeat(20)))
  await expect(restoreStore(target, file)).rejects.toMatchObject({ code: 'STORE_FULL' })
  expect(await first(target.watchAll(''))).toEqual({ type: 'state', entries: [], revision: 0 })
})

it('saves one revision under writes and small messages, and keeps it if the next backup fails', async () => {
  const { store, client, path } = await localGroup({ maxMessageBytes: 8_192 })
  const [source, remote, file] = [store('a'), client('a'), path('file')]
  writeFileSync(file, unversioned(1_000))
  await expect(backupStore(source, file, { read: 'local' })).rejects.toThrow('no data')
  const { revision } = await restoreStore(remote, file)
  symlinkSync(file, path('link'))
  const onProgress = vi.fn(() => void first(source.put('k/999', 2)))
  expect(await backupStore(remote, path('link'), { onProgress })).toMatchObject({
    keys: 1_000,
    revision,
  })
  expect(onProgress.mock.calls.length).toBeGreaterThan(5)
  expect(onProgress).toHaveBeenNthCalledWith(1, expect.objectContaining({ total: 1_000 }))
  expect(lstatSync(path('link')).isSymbolicLink()).toBe(true)
  const saved = readFileSync(file, 'utf8')
  expect(saved).toMatch(/"sha256".*"k\/999","value":1/s)
  await first(source.put('k/0', 2))
  await expect(
    backupStore(remote, file, { onProgress: () => void remote.close() }),
  ).rejects.toMatchObject({ code: 'CLOSED' })
  expect(readFileSync(file, 'utf8')).toBe(saved)
  // The first file was the backup of another group.
  expect(readdirSync(path()).sort()).toEqual(['a', 'file', 'file.1000.kept', 'link'])
})

it('refuses a group at version 1 with advice, and writes nothing', async () => {
  const { store, path } = await localGroup()
  const target = store('a')
  const access = StoreClient.accessOf(target as never)
  vi.spyOn(access, 'version', 'get').mockReturnValue(1)
  writeFileSync(path('file'), unversioned(101))
  await expect(restoreStore(target, path('file'))).rejects.toMatchObject(failure('RESTORE_FAILED', 'run all its members'))
  expect(await first(target.list(''))).toEqual([])
})

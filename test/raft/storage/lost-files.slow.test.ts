/** Real folders that lose their end, or disappear under a running replica or durable file. */
import { cpSync, mkdirSync, readdirSync, renameSync, rmSync, truncateSync } from 'node:fs'
import { join } from 'node:path'
import { firstValueFrom as first, shareReplay } from 'rxjs'
import { expect, it, onTestFinished, vi } from 'vitest'
import { createNode, durableLog, durableState } from '../../../src/index.ts'
import { type ReplicatedStore, backupStore, inspectReplica } from '../../../src/raft.ts'
import { recoverReplica, restoreStore } from '../../../src/raft.ts'
import type { OpenReplica } from '../../../src/raft/replication/live-replica.ts'
import { readFolder } from '../../../src/raft/storage/read-folder.ts'
import { failure, localGroup } from '../backup/local-group.ts'

function warnings() {
  const spy = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  onTestFinished(() => spy.mockRestore())
  return () => spy.mock.calls.map(([warning]) => `${warning}`).join('\n')
}

const reportOf = (store: ReplicatedStore) =>
  (store.replica as OpenReplica<unknown, unknown, unknown>).report()
const reaches = (store: ReplicatedStore, state: string) =>
  expect.poll(() => reportOf(store).state, { timeout: 12_000 }).toBe(state)

const LOSSES: Record<string, (folder: string) => void> = {
  deleted: (folder) => rmSync(folder, { recursive: true }),
  emptied: (folder) => {
    for (const name of readdirSync(folder)) if (name[0] !== '.') rmSync(join(folder, name))
  },
  'created again': (folder) => {
    rmSync(folder, { recursive: true })
    mkdirSync(folder)
  },
}

async function cutFolder(members: number[]) {
  const { store, path } = await localGroup()
  const open = () => members.map((pid) => store('a', { members }, pid))
  const stores = open()
  for (let key = 0; key < 15; key++) await first(stores[0]!.put(`${key}`, 'x'.repeat(100_000)))
  await Promise.all(stores.map((one) => one.close()))
  const segments = readdirSync(path('a/1')).filter((name) => name.startsWith('log-'))
  for (const name of segments.toSorted().slice(1)) rmSync(path('a/1', name))
  return { open, problems: async () => (await inspectReplica(path('a/1'))).problems }
}

it('a folder without its last segment is recovering at every start, as inspect says', async () => {
  warnings()
  const { open, problems } = await cutFolder([1])
  const found = await problems()
  expect(found).toEqual([expect.stringContaining('readable only up to')])
  for (const _ of 'ab') {
    const [store] = open()
    await reaches(store!, 'recovering')
    await store!.close()
    expect(await problems()).toEqual(found)
  }
})

it('a lone store names a missing middle segment, and is whole once that is put back', async () => {
  const printed = warnings()
  const { store, path } = await localGroup()
  const filled = store('a')
  for (let key = 0; key < 40; key++) await first(filled.put(`${key}`, 'x'.repeat(100_000)))
  await filled.close()
  renameSync(path('a/1/log-00000002'), path('aside'))

  const damaged = store('a')
  await reaches(damaged, 'recovering')
  await damaged.close()
  expect(printed()).toContain('its folder lacks the file "log-00000002"')

  renameSync(path('aside'), path('a/1/log-00000002'))
  expect(await first(store('a').list(''))).toHaveLength(40)
})

it('a folder whose log is older than its identity is in the term of its last commit', async () => {
  const { store, path } = await localGroup()
  const writeOnce = async () => {
    const opened = store('a')
    await first(opened.put('key', 1))
    const { term } = opened.replica.status.value
    await opened.close()
    return term
  }
  const earlier = await writeOnce()
  cpSync(path('a/1'), path('old'), { recursive: true })
  const later = await writeOnce()
  cpSync(path('a/1/identity'), path('old/identity'))
  expect(later).toBeGreaterThan(earlier)
  const { recovered } = await readFolder(path('old'))
  expect(recovered).toMatchObject({ term: later, votedFor: undefined, recovering: { term: later } })
})

it('a folder without its last segment is intact again once a leader has sent the rest', async () => {
  const { open, problems } = await cutFolder([1, 2, 3])
  const stores = open()
  await reaches(stores[0]!, 'current')
  expect(await first(stores[0]!.list(''))).toHaveLength(15)
  await Promise.all(stores.map((one) => one.close()))
  expect(await problems()).toEqual([])
})

/** Fills the folder of a lone store, and returns what a crash leaves of it once it is cut. */
async function crashedAndCut(bytes: number) {
  const group = await localGroup()
  const { store, path } = group
  const source = store('a')
  for (let key = 0; key < 9; key++) await first(source.put(`${key}`, 'x'.repeat(100_000)))
  await backupStore(source, path('backup'))
  cpSync(path('a/1'), path('cut/1'), { recursive: true, filter: (name) => !name.includes('.lock') })
  await source.close()
  truncateSync(path('cut/1/log-00000001'), bytes)
  const problem = 'the file "log-00000001" is cut short'
  expect((await inspectReplica(path('cut/1'))).problems).toEqual([problem])
  const refused = store('cut', { group: 'a' })
  await expect(first(refused.get('0'))).rejects.toMatchObject(failure('STORAGE_CORRUPT', problem))
  return group
}

it('a lone store with a halved log is recovered only if the loss is accepted', async () => {
  warnings()
  const { store, path } = await crashedAndCut(524_288)
  await expect(recoverReplica(path('cut/1'), { to: path('new') })).rejects.toMatchObject(
    failure('STORAGE_CORRUPT', '--accept-loss'),
  )
  await recoverReplica(path('cut/1'), { to: path('new'), acceptLoss: true })
  expect((await inspectReplica(path('new/1'))).problems).toEqual([])
  expect(await first(store('new', { group: 'a' }).list(''))).toHaveLength(5)
})

it('a lone store with an emptied log is restored from its backup', async () => {
  warnings()
  const { store, path } = await crashedAndCut(0)
  await expect(
    recoverReplica(path('cut/1'), { to: path('new'), acceptLoss: true }),
  ).rejects.toMatchObject(failure('RESTORE_FAILED', 'is cut short'))
  const restored = store('new')
  await restoreStore(restored, path('backup'))
  expect(await first(restored.list(''))).toHaveLength(9)
})

it('a member with an emptied log erases no write beside a lagging one, and is replaced', async () => {
  warnings()
  const { store, path } = await localGroup()
  const open = (dir: string, pid: number) => store(dir, { group: 'a', members: [1, 2, 3] }, pid)
  const before = [1, 2, 3].map((pid) => open('a', pid))
  for (let count = 1; count <= 20; count++) {
    await first(before[0]!.put('count', count))
    if (count === 10) await before[2]!.close()
  }
  cpSync(path('a'), path('cut'), { recursive: true, filter: (name) => !name.includes('.lock') })
  await Promise.all(before.map((one) => one.close()))
  truncateSync(path('cut/2/log-00000001'), 0)

  const [refused, lagging] = [open('cut', 2), open('cut', 3)]
  await expect(first(refused.get('count'))).rejects.toMatchObject({ code: 'STORAGE_CORRUPT' })
  await refused.close()
  const intact = open('cut', 1)
  expect(await first(lagging.get('count'))).toMatchObject({ value: 20 })

  rmSync(path('cut/2'), { recursive: true })
  const replaced = open('cut', 2)
  await first(intact.replica.change({ replace: [2] }))
  await intact.close()
  expect(await first(replaced.get('count'))).toMatchObject({ value: 20 })
}, 30_000)

it.each(Object.keys(LOSSES))('a folder that is %s confirms no write', async (how) => {
  const warned = warnings()
  const { store, path } = await localGroup()
  const source = store('a')
  await first(source.put('kept', 1))
  LOSSES[how]!(path('a/1'))
  const confirmed = vi.fn()
  source.put('late', 1).subscribe({ next: confirmed, error() {} })
  source.replica.snapshot().subscribe({ next: confirmed, error() {} })
  await expect.poll(warned, { timeout: 3_000 }).toMatch(/has lost its folder.*backup --local/)
  const { state, warnings: held } = reportOf(source)
  expect([state, held.map(({ type }) => type)]).toEqual(['disk-full', ['folder-missing']])
  await expect(backupStore(source, path('file'), { timeoutMs: 50 })).rejects.toMatchObject(
    failure('NO_ANSWER', '--local'),
  )
  expect(await backupStore(source, path('file'), { read: 'local' })).toMatchObject({ keys: 1 })
  await source.close()
  expect(confirmed).not.toHaveBeenCalled()
  if (how !== 'deleted') expect(readdirSync(path('a/1'))).toEqual([])
})

it('an idle replica notices a moved folder, and goes on when it is back', async () => {
  warnings()
  const { store, path } = await localGroup()
  const source = store('a')
  await first(source.put('key', 1))
  await first(source.replica.snapshot())
  renameSync(path('a'), path('moved'))
  await reaches(source, 'disk-full')
  const written = first(source.put('key', 2))
  renameSync(path('moved'), path('a'))
  await written
  expect(reportOf(source).warnings).toEqual([])
}, 30_000)

it.each([
  ['log', 'deleted'],
  ['log', 'emptied'],
  ['log', 'created again'],
  ['state', 'deleted'],
  ['state', 'created again'],
])('a change of a durable %s fails if its folder is %s', async (kind, how) => {
  const { path } = await localGroup()
  await using node = await createNode({ peers: [{ pid: 1, endpoint: 'inproc://lost' }] }, 1)
  const log = durableLog<number>(node, path('log')).pipe(shareReplay(1))
  const state = durableState(node, path('state'), 0).pipe(shareReplay(1))
  const change = async (value: number) =>
    kind === 'log'
      ? first((await first(log)).append([value]))
      : first((await first(state)).save(value))
  await change(1)
  LOSSES[how]!(path(kind))
  await expect(change(2)).rejects.toMatchObject(failure('STORAGE_FAILED', 'was deleted'))
})

it('a backup and a recovery count the keys that they leave out', async () => {
  const { store, path } = await localGroup()
  const source = store('a')
  await first(source.put('kept', 1))
  expect(await backupStore(source, path('file'))).not.toHaveProperty('leasedKeys')
  const held = source.lock('job', { ttlMs: 60_000 }).pipe(shareReplay({ refCount: true }))
  const lock = held.subscribe()
  for (const key of 'xy') await first(source.put(key, 1, { lease: await first(held) }))
  await first(source.put('kept', 2))
  expect(await backupStore(source, path('file'))).toMatchObject({ keys: 1, leasedKeys: 2 })
  cpSync(path('a/1'), path('copy'), { recursive: true, filter: (name) => !name.includes('.lock') })
  lock.unsubscribe()
  for (const options of [{ to: path('new') }, { backup: path('other') }]) {
    expect(await recoverReplica(path('copy'), options)).toMatchObject({ leasedKeys: 2 })
  }
})

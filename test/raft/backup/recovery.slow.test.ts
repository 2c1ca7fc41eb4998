import { execFileSync } from 'node:child_process'
import { existsSync, readFileSync, readdirSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { crc32 } from 'node:zlib'
import { firstValueFrom as first, shareReplay } from 'rxjs'
import { expect, it } from 'vitest'
import {
  type StateMachine,
  backupReplica,
  inspectReplica,
  recoverReplica,
  restoreReplica,
  restoreStore,
  whileLeader,
} from '../../../src/raft.ts'
import { fixture } from '../../compatibility/fixtures.ts'
import { contentOf, failure, localGroup } from './local-group.ts'

const fingerprint = (folder: string) => [
  statSync(folder).mtimeMs,
  ...readdirSync(folder).map((name) => [name, crc32(readFileSync(join(folder, name)))]),
]

/** Its state shows the position and the version of each command. */
const journal = (version: number): StateMachine<unknown[], string> => ({
  version,
  initial: () => [],
  apply: (state, command, position) => state.push({ command, ...position }),
  save: (state, saved) => state.map((one) => [one, saved]),
  load: (state, [one, saved]: [unknown, number], loaded) =>
    state.push(saved === loaded ? one : 'wrong version'),
})

it('founds a group from one folder, which ignores former members and takes new ones', async () => {
  const { store, client, path } = await localGroup()
  const open = (dir: string, pid: number, members = [1, 2, 3]) =>
    store(dir, { group: 's', members }, pid)
  const former = [1, 2, 3].map((pid) => open('old', pid))
  const [survivor, remote] = [former[2]!, client('s', [1, 2, 3])]
  await first(survivor.put('a', 1))
  await first(survivor.replica.snapshot())
  const lock = await first(remote.lock('job', { ttlMs: 600_000 }).pipe(shareReplay(1)))
  await first(survivor.put('leased', 1, { lease: lock }))
  await first(survivor.put('b', 2))
  const watch = first(remote.watch('quiet')).catch((error) => error)
  await expect(inspectReplica(path('old/3'))).rejects.toMatchObject({ code: 'STORAGE_LOCKED' })
  await Promise.all(former.map((one) => one.close()))

  const [before, floor] = [fingerprint(path('old/3')), Date.now() * 1_000]
  const recover = (to: string) => recoverReplica(path('old/3'), { to: path(to) })
  expect(await recover('new')).toMatchObject({
    machine: 'store',
    pid: 3,
    voters: [1, 2, 3],
    problems: [],
  })
  await expect(recover('new')).rejects.toThrow('already exists')
  await expect(recover('old/3/new')).rejects.toThrow('outside')
  expect(fingerprint(path('old/3'))).toEqual(before)

  const stale = open('old', 3)
  const [one, two] = [open('new', 1), open('new', 2)]
  expect(await contentOf(one)).toEqual({ a: 1, b: 2 })
  expect((await first(two.lock('job', { ttlMs: 60_000 }))).token).toBeGreaterThan(floor)
  expect(await watch).toMatchObject({ code: 'GROUP_REPLACED' })
  await stale.close()
  const empty = open('empty', 3)
  await first(one.replica.change({ replace: [3] }))
  expect(await contentOf(empty)).toEqual({ a: 1, b: 2 })
})

it("carries the snapshot and log of a user's machine across versions and recoveries", async () => {
  const { replica, path } = await localGroup()
  const open = (dir: string, version = 2) => replica(dir, journal(version), { group: 'j' })
  const stateOf = (one: ReturnType<typeof open>) => first(one.read((state) => [...state]))
  let live = open('a', 1)
  await first(live.propose('in the snapshot'))
  await first(live.snapshot())
  await first(live.propose('in the log'))
  await live.close()
  live = open('a')
  await expect
    .poll(() => (live as unknown as { version: number }).version, { timeout: 30_000 })
    .toBe(2)
  for (const [from, to] of ['ab', 'bc']) {
    await first(live.propose(`before ${to}`))
    const state = await stateOf(live)
    await live.close()
    const floor = Date.now() * 1_000
    expect(await recoverReplica(path(from!, '1'), { to: path(to!) })).toMatchObject({
      machine: 'custom',
      uncertain: null,
    })
    live = open(to!)
    expect(await stateOf(live)).toEqual(state)
    expect(await first(whileLeader(live, ({ token }) => [token]))).toBeGreaterThan(floor)
  }
  const state = await stateOf(live)
  expect(state).toMatchObject([1, 1, 2, 2].map((version) => ({ version })))
  await backupReplica(live, path('online'))
  await first(live.snapshot())
  await live.close()
  await recoverReplica(path('b/1'), { backup: path('offline') })
  for (const [at, file] of ['online', 'offline', 'c/1/snapshot'].entries()) {
    await restoreReplica(path(file), { to: path(`r${at}`), group: `r${at}`, members: [4] })
    expect(await stateOf(replica(`r${at}`, journal(2), {}, 4))).toEqual(state)
  }

  const good = readFileSync(path('online'))
  for (const [content, cause] of [
    ['', 'not written by'],
    [good.subarray(0, -8), 'truncated'],
    [good.with(good.length - 12, 0xee), 'damaged'],
  ] as const) {
    writeFileSync(path('bad'), content)
    await expect(restoreReplica(path('bad'), { to: path('x') })).rejects.toMatchObject(
      failure('BACKUP_INVALID', cause),
    )
  }
  await expect(recoverReplica(path('a/1'), { to: path('x'), machine: 'store' })).rejects.toThrow(
    'not hold a store',
  )
  expect(existsSync(path('x'))).toBe(false)
})

it('reports damage, and recovers what precedes it only on request', async () => {
  const { store, path } = await localGroup()
  const source = store('a')
  for (const key of ['first', 'second', 'third']) await first(source.put(key, 1))
  await source.close()
  const log = readFileSync(path('a/1/log-00000001'))
  writeFileSync(path('a/1/log-00000001'), log.with(log.indexOf('second'), 0))
  expect((await inspectReplica(path('a/1'))).problems).toEqual([
    expect.stringContaining('readable only up to'),
  ])
  await expect(inspectReplica(path('a'))).rejects.toThrow("check that it is a replica's folder")
  const backup = path('file')
  await expect(recoverReplica(path('a/1'), { backup })).rejects.toMatchObject(
    failure('STORAGE_CORRUPT', '--accept-loss'),
  )
  await recoverReplica(path('a/1'), { backup, acceptLoss: true })
  const target = store('b')
  await restoreStore(target, backup)
  expect(await contentOf(target)).toEqual({ first: 1 })
})

it('recovers a folder of 0.2.0, whose log has no known commitment', async () => {
  const { store, path } = await localGroup()
  execFileSync('tar', ['-xzf', fixture('0.2.0/replicas.tar.gz'), '-C', path()])
  const { uncertain, snapshotIndex, last } = await recoverReplica(path('store-2'), {
    to: path('store'),
    members: [1],
  })
  expect(uncertain).toEqual({ first: snapshotIndex + 1, last: last.index })
  const expected = store('expected')
  await restoreStore(expected, fixture('0.2.0/backup.jsonl'))
  expect(await contentOf(store('store'))).toEqual(await contentOf(expected))
})

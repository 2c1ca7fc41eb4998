/** A backup never costs the previous one. */
import { cpSync, readFileSync, readdirSync, statSync } from 'node:fs'
import { firstValueFrom as first } from 'rxjs'
import { expect, it, onTestFinished, vi } from 'vitest'
import { backupStore, fileStorage, recoverReplica, restoreStore } from '../../../src/raft.ts'
import { failure, localGroup } from './local-group.ts'

function warnings() {
  const spy = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  onTestFinished(() => spy.mockRestore())
  return () => spy.mock.calls.map(([warning]) => `${warning}`).join('\n')
}

it('refuses an empty store over a backup with keys, and keeps that backup when forced', async () => {
  const warned = warnings()
  const { store, path } = await localGroup()
  const [source, file] = [store('a'), path('file')]
  await first(source.put('key', 1))
  await backupStore(source, file)
  const former = readFileSync(file, 'utf8')
  await first(source.delete('key'))
  await expect(backupStore(source, file)).rejects.toMatchObject(failure('NOT_READY', '--force'))
  expect(readFileSync(file, 'utf8')).toBe(former)
  expect(readdirSync(path()).sort()).toEqual(['a', 'file'])
  expect(await backupStore(source, file, { force: true })).toMatchObject({ keys: 0 })
  expect(readFileSync(path('file.1.kept'), 'utf8')).toBe(former)
  expect(warned()).toContain('has keys that this empty backup lacks, so it was kept as')
})

it('keeps a file that is newer or of another group, and replaces an older one', async () => {
  const warned = warnings()
  const { store, path } = await localGroup()
  const [source, file] = [store('a'), path('file')]
  const kept = () => readdirSync(path()).filter((name) => name.endsWith('.kept'))
  for (const value of [1, 2]) {
    await first(source.put('key', value))
    await backupStore(source, file)
    if (value === 1) cpSync(path('a/1'), path('older'), { recursive: true, filter: (name) => !name.includes('.lock') })
  }
  expect(kept()).toEqual([])
  const newer = readFileSync(file, 'utf8')
  await source.close()

  await backupStore(store('a', { storage: fileStorage(path('older')) }), file)
  expect(readFileSync(path('file.2.kept'), 'utf8')).toBe(newer)
  expect(warned()).toContain('is newer than this backup')

  const other = store('b')
  for (const value of [1, 2]) await first(other.put('key', value))
  await backupStore(other, file)
  expect(kept().sort()).toEqual(['file.1.kept', 'file.2.kept'])
  expect(warned()).toContain('belongs to a different group ("a")')
  await restoreStore(other, path('file.2.kept'), { overwrite: true })
  expect(warned()).toContain('the backup is from the group "a"')
})

it('refuses a local backup of a replica that has found no leader since its crash', async () => {
  warnings()
  const { store, path } = await localGroup()
  const options = { members: [1, 2], electionTimeoutMs: 300 }
  const both = [store('a', options, 1), store('a', options, 2)] as const
  await first(both[0].put('saved', 1))
  await first(both[0].replica.snapshot())
  await first(both[0].put('later', 1))
  // A copy of a running replica's folder is what a crash leaves.
  const filter = (name: string) => !name.includes('.lock')
  cpSync(path('a/1'), path('crashed'), { recursive: true, filter })
  for (const one of both) await one.close()
  const survivor = store('a', { ...options, storage: fileStorage(path('crashed')) })
  await expect(backupStore(survivor, path('file'), { read: 'local' })).rejects.toMatchObject(
    failure('NOT_READY', 'store recover'),
  )
  expect(readdirSync(path()).sort()).toEqual(['a', 'crashed'])
})

it('gives a new folder to its owner alone', async () => {
  const { store, path } = await localGroup()
  const source = store('a')
  await first(source.put('key', 1))
  await source.close()
  await recoverReplica(path('a/1'), { to: path('recovered'), members: [1] })
  for (const name of ['a/1', 'recovered/1']) expect(statSync(path(name)).mode & 0o777).toBe(0o700)
})

/** Durable data on Windows. Other systems run the same code on a file system with its rules. */
import fs from 'node:fs'
import { dirname, join, parse, resolve, toNamespacedPath } from 'node:path'
import { promisify } from 'node:util'
import { crc32 } from 'node:zlib'
import { beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import { tempFolder } from '../../../tools/harness/temp-folder.js'
import type { Files, OpenFile } from '../../../src/common/ports/files.ts'
import { type Steps, call, runSteps } from '../../../src/common/files/steps.ts'
import { SnapshotEncoder } from '../../../src/raft/consensus/log/snapshot-bytes.ts'
import { membershipOf } from '../../../src/raft/consensus/raft/membership.ts'
import { SnapshotFile } from '../../../src/raft/storage/snapshot-file.ts'
import { filesContract } from '../../raft/storage/files-contract.ts'
import { IS_WINDOWS, loadAsWindows } from '../../support/windows.ts'
import { EXCLUSIVE, failure, imposeWindowsRules } from './windows-rules.ts'

await loadAsWindows()
const { createFolder, nodeFiles } = await import('../../../src/common/files/node-files.ts')
const { isFolderLocked } = await import('../../../src/common/files/folder-lock.ts')
const { scheduler } = (await import('../../../src/common/runtime/system.ts')).systemEnvironment
const schedule = scheduler.schedule.bind(scheduler)

/** Pauses take no time here, and are added up. */
let pausedMs: number
let onPause: () => void
beforeEach(() => {
  vi.restoreAllMocks()
  if (!IS_WINDOWS) imposeWindowsRules()
  pausedMs = 0
  onPause = () => undefined
  vi.spyOn(scheduler, 'schedule').mockImplementation((work, delayMs = 0) => {
    pausedMs += delayMs
    onPause()
    return schedule(work, 0)
  })
})

const run = <T>(steps: Steps<T>) => new Promise<T>((resolve, reject) => runSteps(steps, resolve, reject))

async function locked(folder = tempFolder()): Promise<{ folder: string; files: Files }> {
  const files = nodeFiles(folder)
  await run(call((done) => files.lock(done)))
  onTestFinished(() => run(call((done) => files.close(done))))
  return { folder, files }
}

/** Opens a file as another program does, and closes it when the library has paused for this long. */
async function hold(path: string, forMs: number, flags = 0): Promise<void> {
  let descriptor: number | undefined = await promisify(fs.open)(path, flags)
  const release = () => {
    if (descriptor !== undefined) fs.closeSync(descriptor)
    descriptor = undefined
  }
  onPause = () => void (pausedMs >= forMs && release())
  onTestFinished(release)
}

filesContract('a folder on Windows', () => {
  const place = tempFolder()
  return { openFolder: () => nodeFiles(join(place, 'new', 'folder')), remove: () => undefined }
})

describe('a file that another program holds', () => {
  const CALLS: Record<string, (files: Files) => Steps<unknown>> = {
    replaced: (files) => call((done) => files.rename('other', 'held', done)),
    renamed: (files) => call((done) => files.rename('held', 'other', done)),
    removed: (files) => call((done) => files.remove('held', done)),
    *opened(files) {
      const file = yield* call<OpenFile>((done) => files.open('held', false, done))
      yield* call((done) => file.close(done))
    },
  }
  async function holding(forMs: number, flags: number): Promise<Files> {
    const { folder, files } = await locked()
    for (const name of ['held', 'other']) fs.writeFileSync(join(folder, name), name)
    await hold(join(folder, 'held'), forMs, flags)
    return files
  }

  it.each(Object.keys(CALLS))('is %s once it is free', async (name) => {
    await run(CALLS[name]!(await holding(3_000, EXCLUSIVE)))
    expect(pausedMs).toBeGreaterThanOrEqual(3_000)
  })

  it('fails after 10 s, and the error says why', async () => {
    await expect(run(CALLS['replaced']!(await holding(Infinity, 0)))).rejects.toEqual({
      code: 'EPERM',
      message: expect.stringContaining('another program has held the file for 10 s, or you may not write to it'),
    })
    expect(Math.round(pausedMs / 1_000)).toBe(10)
  })

  it('is written and truncated once a lock on its bytes and a mapping have ended', async () => {
    const { folder, files } = await locked()
    const file = await run(call<OpenFile>((done) => files.open('a', true, done)))
    vi.spyOn(fs, 'writev').mockImplementationOnce((...args: unknown[]) => (args.at(-1) as (error: Error) => void)(failure('EBUSY')))
    const mapped = Object.assign(failure('UNKNOWN'), { syscall: 'ftruncate' })
    vi.spyOn(fs, 'ftruncate').mockImplementationOnce((...args: unknown[]) => (args.at(-1) as (error: Error) => void)(mapped))
    await run(call((done) => file.write(0, [Buffer.from('kept, lost')], done)))
    await run(call((done) => file.truncate(4, done)))
    await run(call((done) => file.close(done)))
    expect(fs.readFileSync(join(folder, 'a'), 'utf8')).toBe('kept')
  })
})

describe('the lock', () => {
  it('refuses a second user within about a second, and leaves no file', async () => {
    const { folder, files } = await locked()
    expect(await isFolderLocked(folder)).toBe(true)
    await expect(locked(folder)).rejects.toMatchObject({ code: 'LOCKED' })
    expect(Math.round(pausedMs / 1_000)).toBe(1)
    await run(call((done) => files.close(done)))
    expect([await isFolderLocked(folder), fs.readdirSync(folder)]).toEqual([false, []])
  })

  it('takes a reader of a lock file from before a power failure for no owner', async () => {
    const folder = tempFolder()
    fs.writeFileSync(join(folder, '.lock'), '')
    await hold(join(folder, '.lock'), 3_000)
    expect(await isFolderLocked(folder)).toBe(false)
    await locked(folder)
    expect(await isFolderLocked(folder)).toBe(true)
  })
})

describe('a folder', () => {
  it.each([
    ['EISDIR', undefined],
    ['EINVAL', undefined],
    ['EIO', 'EIO'],
  ])('whose sync reports %s fails with %s', async (code, expected) => {
    const { files } = await locked()
    vi.spyOn(fs, 'fsync').mockImplementation((_, done) => done(failure(code)))
    expect(await new Promise((resolve) => files.syncFolder((error) => resolve(error?.code)))).toBe(expected)
  })

  it.each([resolve, toNamespacedPath])('that is new is synced in its parent, as are those above it: %o', async (spell) => {
    const place = spell(tempFolder())
    const open = vi.spyOn(fs.promises, 'open')
    await createFolder(join(place, 'a', 'b', 'c'))
    expect(open.mock.calls).toEqual([join(place, 'a', 'b'), join(place, 'a'), place].map((path) => [path, 'r+']))
  })

  it('on a missing drive is named by the error', async () => {
    const place = tempFolder()
    vi.spyOn(fs.promises, 'mkdir').mockRejectedValue(new Error("ENOENT: mkdir '\\\\?'"))
    await expect(createFolder(join(place, 'a'))).rejects.toThrow(`ENOENT: mkdir '${place}'`)
  })

  it('may be in the root of a drive, which can be neither created nor synced', async () => {
    const folder = join(parse(tempFolder()).root, 'rx-cluster-new-folder')
    const mkdir = vi.spyOn(fs.promises, 'mkdir').mockImplementation(async (path) => (path === dirname(folder) ? Promise.reject(failure('EPERM')) : folder))
    vi.spyOn(fs.promises, 'open').mockRejectedValue(failure('EPERM'))
    await createFolder(folder)
    expect(mkdir.mock.calls.map(([path]) => path)).toEqual([folder])
  })
})

describe('a snapshot that is being sent', () => {
  async function sending() {
    const { folder, files } = await locked()
    const snapshots = new SnapshotFile(files, crc32, undefined)
    onTestFinished(() => run(snapshots.close()))
    const save = async (id: number) => {
      const encoder = new SnapshotEncoder(crc32)
      const head = encoder.head({ id, last: { index: id, term: 1 }, membership: membershipOf([1, 2]) })
      const bytes = Buffer.concat([head, ...encoder.part(Buffer.from(`state ${id}`)), encoder.end()])
      await run(snapshots.write(0, [bytes]))
      expect(await run(snapshots.finish())).toMatchObject({ id })
      return bytes
    }
    const read = async (id: number) => Buffer.from(await run(snapshots.read(id, 0, 10_000)))
    const first = await save(1)
    await read(1)
    await run(snapshots.keep([1]))
    return { folder, snapshots, save, read, first }
  }

  it('outlasts newer ones, and leaves no file', async () => {
    const { folder, snapshots, save, read, first } = await sending()
    await save(2)
    const third = await save(3)
    expect([await read(1), await read(3), pausedMs]).toEqual([first, third, 0])
    await run(snapshots.keep([]))
    expect(fs.readdirSync(folder).toSorted()).toEqual(['.lock', 'snapshot'])
  })

  it('gives way to the new one if the disk has no room for a copy', async () => {
    const { save, read } = await sending()
    vi.spyOn(fs.promises, 'copyFile').mockRejectedValue(failure('ENOSPC'))
    const second = await save(2)
    expect([await read(1), await read(2)]).toEqual([Buffer.alloc(0), second])
  })

  it('leaves no copy after a crash and the next start', async () => {
    const folder = tempFolder()
    fs.writeFileSync(join(folder, '.copy-1'), 'left')
    await locked(folder)
    expect(fs.readdirSync(folder)).toEqual(['.lock'])
  })
})

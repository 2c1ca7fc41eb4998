/** Storage under a quota, without a temporary folder, and after a change of user. */
import { afterEach, expect, it, vi } from 'vitest'
import { chmod, mkdir, readdir, stat } from 'node:fs/promises'
import { nodeFiles } from '../../../src/common/files/node-files.ts'
import { constants } from 'node:os'
import { directory } from '../../cli/command.ts'
import fs from 'node:fs'
import { isShortage } from '../../../src/common/files/shortage.ts'
import { join } from 'node:path'
import { lockFolder } from '../../../src/common/files/folder-lock.ts'
import { createRequire, syncBuiltinESMExports } from 'node:module'

afterEach(() => {
  vi.unstubAllEnvs()
  vi.restoreAllMocks()
  syncBuiltinESMExports()
})

it('treats an exceeded quota like a full disk', async () => {
  const quota = { code: 'Unknown system error', errno: -constants.errno.EDQUOT }
  vi.spyOn(fs, 'rename').mockImplementation((_from, _to, done) => done(quota as never))
  syncBuiltinESMExports()
  const error = await new Promise((done) => nodeFiles('folder').rename('a', 'b', done))
  expect(error).toMatchObject({ code: 'EDQUOT' })
  expect(isShortage(error as never)).toBe(true)
})

it.runIf(process.platform === 'linux')('locks a long path without a temporary folder', async () => {
  await using files = await directory()
  const folder = join(files.path, 'long'.repeat(30))
  await mkdir(folder)
  vi.stubEnv('TMPDIR', join(files.path, 'missing'))
  const unlock = await lockFolder(folder)
  expect(await lockFolder(folder)).toBeUndefined()
  await unlock!()
  expect(await readdir(folder)).toEqual([])
})

it('lets any user test a lock, and names a lock that it may not test', async () => {
  await using files = await directory()
  await chmod(files.path, 0o777)
  const unlock = await lockFolder(files.path)
  const lock = join(files.path, ...(await readdir(files.path)))
  expect((await stat(lock)).mode & 0o222).toBe(0o222)
  await chmod(lock, 0o555)
  const isRoot = process.geteuid!() === 0
  if (isRoot) process.seteuid!(1_000)
  try {
    await expect(lockFolder(files.path)).rejects.toThrow(`another user's process holds the lock file ${lock}`)
  } finally {
    if (isRoot) process.seteuid!(0)
    await unlock!()
  }
})

it('names the folder in which it may not create a lock', async () => {
  await using files = await directory()
  await chmod(files.path, 0o555)
  const isRoot = process.geteuid!() === 0
  if (isRoot) process.seteuid!(1_000)
  try {
    const message = `cannot create a lock file in ${files.path}: EACCES: permission denied`
    await expect(lockFolder(files.path)).rejects.toMatchObject({ code: 'EACCES', message })
  } finally {
    if (isRoot) process.seteuid!(0)
    await chmod(files.path, 0o700)
  }
})

it('leaves Node.js able to resolve the symbolic links of pnpm after a folder is unlocked', async () => {
  await using files = await directory()
  const [real, link] = [join(fs.realpathSync(files.path), 'real'), join(files.path, 'link')]
  await mkdir(real)
  fs.symlinkSync(real, link)
  for (const name of ['a.cjs', 'b.cjs']) fs.writeFileSync(join(real, name), '')
  const { resolve } = createRequire(import.meta.url)
  resolve(join(link, 'a.cjs'))
  await (await lockFolder(files.path))!()
  expect(resolve(join(link, 'b.cjs'))).toBe(join(real, 'b.cjs'))
})

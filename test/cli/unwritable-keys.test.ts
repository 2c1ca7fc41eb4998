/** What `keygen` and `init` say if they cannot create a key file or its directory. */
import { symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { commandHere, directory } from './command.ts'

const STACK = /\n +at /

it.each(['--keys', '--shared', '--tls'])(
  'init %s names a key directory that it cannot create',
  async (flag) => {
    await using folder = await directory()
    writeFileSync(join(folder.path, 'file'), '')
    const keys = join(folder.path, 'file', 'keys')
    const config = join(folder.path, 'cluster.json')
    const { code, err } = await commandHere('init', config, flag, '--dir', keys)
    expect(code).toBe(1)
    expect(err).toContain('cannot create the directory')
    expect(err).not.toMatch(STACK)
  },
)

it.skipIf(process.platform === 'win32')('keygen refuses a dangling symbolic link', async () => {
  await using folder = await directory()
  const path = join(folder.path, 'node.key')
  symlinkSync(join(folder.path, 'missing'), path)
  const { code, err } = await commandHere('keygen', '--out', path)
  expect(code).toBe(1)
  expect(err).toContain('already exists as a file')
  expect(err).not.toMatch(STACK)
})

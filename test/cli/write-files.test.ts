/** `replaceFile`, with which commands rewrite configs and certificates. */
import { chmodSync, lstatSync, readFileSync, readdirSync, statSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it, onTestFinished, vi } from 'vitest'
import { tempFolder } from '../../tools/harness/temp-folder.js'
import { replaceFile } from '../../src/cli/write-files.ts'
import { fs } from '../../src/common/files/windows.ts'
import { IS_WINDOWS } from '../support/windows.ts'

it('replaceFile syncs the new content while the old file is still in place', async () => {
  const path = join(tempFolder(), 'cluster.json')
  writeFileSync(path, 'old')
  const { fsync } = fs
  const seen: string[] = []
  const spy = vi.spyOn(fs, 'fsync').mockImplementation((fd, done) => {
    seen.push(readFileSync(path, 'utf8'))
    fsync(fd, done)
  })
  onTestFinished(() => spy.mockRestore())
  await replaceFile(path, 'new')
  expect([seen[0], readFileSync(path, 'utf8')]).toEqual(['old', 'new'])
})

it('replaceFile keeps a symbolic link and the mode, and gives a new file the usual mode', async ({ skip }) => {
  skip(IS_WINDOWS, 'it has no modes')
  const folder = tempFolder()
  const [target, link, usual, created] = ['target', 'link', 'usual', 'created'].map((name) => join(folder, name)) as [string, string, string, string]
  for (const path of [target, usual]) writeFileSync(path, 'old')
  chmodSync(target, 0o664)
  symlinkSync(target, link)
  for (const path of [link, created]) await replaceFile(path, 'new')
  expect([lstatSync(link).isSymbolicLink(), readFileSync(target, 'utf8'), statSync(target).mode & 0o777]).toEqual([true, 'new', 0o664])
  expect(statSync(created).mode).toBe(statSync(usual).mode)
  expect(readdirSync(folder).toSorted()).toEqual(['created', 'link', 'target', 'usual'])
})

it('replaceFile names the file and a remedy if its directory is missing', async () => {
  const path = join(tempFolder(), 'missing', 'cluster.json')
  await expect(replaceFile(path, 'new')).rejects.toThrow(`cannot write ${path}: there is no directory`)
})

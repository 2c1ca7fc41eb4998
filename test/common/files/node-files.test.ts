/** The files of Node.js keep the contract of all folders. */
import fs, { mkdtempSync, rmSync } from 'node:fs'
import { expect, it, onTestFinished, vi } from 'vitest'
import { filesContract } from '../../raft/storage/files-contract.ts'
import { join } from 'node:path'
import { nodeFiles } from '../../../src/common/files/node-files.ts'
import { tmpdir } from 'node:os'

// The path of a local socket is short, and that of a folder may be longer.
for (const name of ['folder', 'folder'.repeat(30)]) {
  filesContract(`a folder of Node.js with a name of ${name.length} letters`, () => {
    const place = mkdtempSync(join(tmpdir(), 'files-'))
    return {
      openFolder: () => nodeFiles(join(place, 'new', name)),
      remove: () => rmSync(place, { recursive: true }),
    }
  })
}

it.each([{ bsize: 1_048_576, frsize: 4_096 }, { bsize: 4_096 }])('counts free blocks of 4 KiB with %o', async (sizes) => {
  const answer = (_: unknown, done: (error: null, stats: object) => void) => done(null, { ...sizes, blocks: 100, bavail: 10 })
  const statfs = vi.spyOn(fs, 'statfs').mockImplementation(answer as never)
  onTestFinished(() => statfs.mockRestore())
  const freeBytes = await new Promise((resolve) => nodeFiles(tmpdir()).freeBytes?.((_, bytes) => resolve(bytes)))
  expect(freeBytes).toBe(40_960)
})

/** The errors of the files of a backup. */
import { expect, it } from 'vitest'
import { constants, tmpdir } from 'node:os'
import { fileError, writeAtomically } from '../../../src/raft/backup/safe-files.ts'
import { IS_WINDOWS } from '../../support/windows.ts'

it('names the temporary directory if a backup for a pipe does not fit there', async () => {
  const full = Object.assign(new Error(), { syscall: 'write', code: 'ENOSPC' })
  await expect(writeAtomically('-', () => Promise.reject(full))).rejects.toThrow(
    `cannot write to ${tmpdir()}: the disk is full`,
  )
})

it('names a used-up quota, for which Node.js 20 has no code', ({ skip }) => {
  skip(IS_WINDOWS, 'Windows has no error number for a quota')
  const errno = -constants.errno.EDQUOT
  const code = `Unknown system error ${errno}`
  const error = Object.assign(new Error(code), { syscall: 'write', errno, code })
  expect(fileError('cannot write a', error)).toMatchObject({
    message: 'cannot write a: the disk quota is exceeded',
  })
})

/** The list of issued pids, which people also edit. */
import { mkdtempSync, readFileSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { createCertificates, recordPids } from '../../src/cli/certificate-files.ts'

it('refuses a list to which a pid was appended as UTF-16, and leaves it unchanged', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'issued-'))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  const bytes = Buffer.concat([Buffer.from('3\n'), Buffer.from('12\r\n', 'utf16le')])
  writeFileSync(join(folder, 'issued-pids'), bytes)
  await expect(recordPids(folder)).rejects.toThrow(/issued-pids: .*not UTF-8 text/)
  await expect(createCertificates('a', [4], folder)).rejects.toThrow('not UTF-8 text')
  expect(readdirSync(folder)).toEqual(['issued-pids'])
  expect(readFileSync(join(folder, 'issued-pids'))).toEqual(bytes)
})

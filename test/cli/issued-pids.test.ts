/** The list of issued pids, which people also edit. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { recordPids } from '../../src/cli/certificate-files.ts'

it('keeps a pid that was appended as UTF-16', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'issued-'))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  const bytes = Buffer.concat([Buffer.from('3\n'), Buffer.from('12\r\n', 'utf16le')])
  writeFileSync(join(folder, 'issued-pids'), bytes)
  expect(await recordPids(folder)).toEqual([3, 12])
})

/** What the commands print and write on Windows. `check:windows` gives such lines to cmd.exe. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it, onTestFinished, vi } from 'vitest'
import { tempFolder } from '../../tools/harness/temp-folder.js'
import { loadAsWindows } from '../support/windows.ts'

await loadAsWindows()
const { mkdirCommand, quotedRemotePath, quotedPath } = await import('../../src/common/runtime/shell-words.ts')
const { certificateFilesIn } = await import('../../src/cli/certificate-files.ts')
const { commandHere } = await import('./command.ts')

it.each([
  ['keys\\node-1.key', 'keys/node-1.key'],
  ['C:\\Program Files (x86)\\a.json', '"C:/Program Files (x86)/a.json"'],
  ["it's;a,b&c.json", `"it's;a,b&c.json"`],
  ['@scope\\a.json', '"@scope/a.json"'],
  ['my $keys\\%PATH%.key', 'my" $"keys/"%"PATH"%".key'],
])('the path %s is printed as %s', (path, word) => {
  expect(quotedPath(path)).toBe(word)
})

it('a word for a server is quoted for both shells', () => {
  expect(quotedRemotePath('my keys')).toBe(`"'my keys'"`)
})

it('the advice to create a directory works in cmd.exe', () => {
  expect(mkdirCommand('a\\b')).toBe('mkdir "a/b"')
})

it('the TLS files of a config have slashes', () => {
  expect(certificateFilesIn('..\\keys')).toEqual({ caFile: '../keys/ca.crt', certFile: '../keys/node-{pid}.crt', keyFile: '../keys/node-{pid}.key' })
})

it('init prints commands with slashes and double quotes', async () => {
  const folder = tempFolder()
  const { out } = await commandHere('init', join(folder, 'a b.json'), '--keys', '--nodes', '1', '--dir', join(folder, 'my keys'))
  const shown = folder.replaceAll('\\', '/')
  expect(out).toContain(` up "${shown}/a b.json" 1 --key "${shown}/my keys/node-1.key"\n`)
})

it('without openssl, init --tls names the form that needs none, and that form works', async () => {
  const folder = tempFolder()
  vi.stubEnv('PATH', folder)
  onTestFinished(() => void vi.unstubAllEnvs())
  const init = ['init', join(folder, 'a.json'), '--tls', '--dir', join(folder, 'keys')]
  expect((await commandHere(...init)).err).toContain('use init --tls --shared, which needs no certificates')
  await commandHere(...init, '--shared')
  expect(readFileSync(join(folder, 'a.json'), 'utf8')).toContain('tls://')
})

/** The commands that errors and `init` print work when they are pasted into a shell. */
import { execFileSync } from 'node:child_process'
import { chmodSync, existsSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { describe, expect, it } from 'vitest'
import { tempFolder } from '../../tools/harness/temp-folder.js'
import { quotedPath, quotedRemotePath } from '../../src/common/runtime/shell-words.ts'
import { systemError } from '../../src/common/base/system-error.ts'
import { readSecrets } from '../../src/common/keys/read-secrets.ts'
import { explainBindError } from '../../src/node/transports/net/bind-error.ts'
import { IS_WINDOWS } from '../support/windows.ts'

const ODD_NAME = "my secret $(touch x) it's"
const paste = (command: string | undefined, cwd: string) => execFileSync('sh', ['-c', command ?? 'false'], { cwd, encoding: 'utf8' })

describe.skipIf(IS_WINDOWS)('in sh', () => {
  it.each([String, pathToFileURL])('the chmod of KEY_FILE_EXPOSED repairs the file (%#)', async (nameOf) => {
    const folder = tempFolder()
    const path = join(folder, ODD_NAME)
    writeFileSync(path, '')
    chmodSync(path, 0o644)
    const { message } = await readSecrets({ clusterSecretFile: nameOf(path) }, {}).catch((error) => error)
    paste(/run (chmod .*), or in Kubernetes/.exec(message)?.[1], folder)
    expect([statSync(path).mode & 0o777, existsSync(join(folder, 'x'))]).toEqual([0o600, false])
  })

  it.each([ODD_NAME, '-sockets'])('the mkdir of a failed bind creates %s', async (name) => {
    const folder = tempFolder()
    const { message } = await explainBindError(systemError('ENOENT', ''), { scheme: 'ipc', name: `${name}/1.sock` })
    paste(/\((mkdir .*)\)$/.exec(message)?.[1], folder)
    expect([existsSync(join(folder, name)), existsSync(join(folder, 'x'))]).toEqual([true, false])
  })

  it.each([
    ['keys/node-1.key', 'keys/node-1.key'],
    ['-a.json', './-a.json'],
    ['=a.json', './=a.json'],
    ['12:30.json', './12:30.json'],
    ['at/12:30.json', 'at/12:30.json'],
    ['~/a b.json', '~/a b.json'],
  ])('the path %s reaches a command as %s, also through a second shell', (path, expected) => {
    const folder = tempFolder()
    expect(paste(`printf %s ${quotedPath(path)}`, folder)).toBe(expected)
    expect(paste(`sh -c 'printf %s '${quotedRemotePath(path)}`, folder)).toBe(expected)
  })
})

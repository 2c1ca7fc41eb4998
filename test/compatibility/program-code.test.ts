/** `check:upgrade` leaves out an old example only if the same code has already run. */
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { codeOf } from '../../checks/upgrade/program-code.js'
import { tempFolder } from '../../harness/temp-folder.js'

const FILES = {
  'chat/main.js': "import '../config.js'",
  'chat/worker.js': '',
  'config.js': "new URL('ports.ts', import.meta.url)",
  'ports.js': "import './config.js'",
}

function codeWith(changes = {}) {
  const folder = tempFolder()
  mkdirSync(join(folder, 'chat'))
  for (const [path, text] of Object.entries({ ...FILES, ...changes }))
    writeFileSync(join(folder, path), text)
  return codeOf(join(folder, 'chat/main.js'))
}

it.each(Object.keys(FILES))('an example differs if %s does', (path) => {
  expect(codeWith({ [path]: 'changed' })).not.toBe(codeWith())
})

it('an example does not differ because of another one', () => {
  expect(codeWith({ 'hello.js': 'new' })).toBe(codeWith())
})

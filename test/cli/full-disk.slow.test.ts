/** What `keygen` and `init` leave behind if the disk takes no bytes. */
import { spawnSync } from 'node:child_process'
import { readdirSync } from 'node:fs'
import { expect, it } from 'vitest'
import { MAIN, directory } from './command.ts'

/** Runs a command with a limit on the size of its files. */
function run(cwd: string, limit: string, args: string) {
  const script = `ulimit -f ${limit}; exec "$0" "$1" ${args}`
  return spawnSync('sh', ['-c', script, process.execPath, MAIN], { cwd, encoding: 'utf8' })
}

function filesIn(folder: string): string[] {
  const entries = readdirSync(folder, { recursive: true, withFileTypes: true })
  return entries.filter((entry) => entry.isFile()).map(({ name }) => name)
}

it
  .skipIf(process.platform === 'win32')
  .each(['keygen --out node.key', 'keygen --shared --out cluster.secret', 'init --keys', 'init'])(
  '`%s` leaves no empty file, so that it works once the disk has room',
  async (args) => {
    await using folder = await directory()
    const refused = run(folder.path, '0', args)
    expect(refused.status).toBe(1)
    expect(refused.stderr).toContain('cannot write')
    expect(filesIn(folder.path)).toEqual([])
    expect(run(folder.path, 'unlimited', args).status).toBe(0)
  },
)

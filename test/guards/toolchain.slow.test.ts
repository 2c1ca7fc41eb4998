/** The checks of public types in `test/api/types` are part of this compilation. */
import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { ROOT } from './sources.ts'

/** Runs a tool of this package and returns its complaints. */
function run(tool: string, ...args: string[]): Promise<string> {
  return new Promise((resolve) => {
    execFile(join(ROOT, 'node_modules', '.bin', tool), args, { cwd: ROOT }, (error, out, err) => {
      resolve(error === null ? '' : `${tool} ${args.join(' ')}\n${out}${err}${error.message}`)
    })
  })
}

describe('the toolchain', () => {
  it('tsc accepts the page of the dashboard', async () => {
    expect(await run('tsc', '-p', 'src/dashboard/page')).toBe('')
  })

  it('tsc accepts src, test, examples and the typed tools', { timeout: 120_000 }, async () => {
    expect(await run('tsc', '-p', 'tsconfig.json')).toBe('')
  })
})

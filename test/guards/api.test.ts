/** The public types as one file, whose diff is reviewed; `UPDATE_API=1` rewrites it. */
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { ENTRIES, exportsOf, parse } from './declarations.ts'
import { ROOT } from './sources.ts'

const SNAPSHOT = join(ROOT, 'test/api/api.txt')

/** Returns the declarations of what the entry points export, sorted by name. */
async function declarations(): Promise<string> {
  const sections = ENTRIES.map(async (entry) => {
    const values = Object.keys(await import(join(ROOT, entry.replace(/^dist(.*)\.d/, 'src$1'))))
    const exported = [...exportsOf(join(ROOT, entry))].sort(([a], [b]) => (a < b ? -1 : 1))
    const lines = exported
      .flatMap(([alias, { name, path }]) => {
        if (alias !== name) return `export { ${name} as ${alias} };`
        const own = parse(readFileSync(path, 'utf8')).declarations.filter(
          (one) => one.name === name,
        )
        expect(own, `the declaration of ${name}`).not.toEqual([])
        return own.flatMap(({ text }) => text.split('\n'))
      })
      .map((line) => line.trimEnd())
    return [
      `// ${entry}`,
      ...values.sort().map((name) => `// value ${name}`),
      ...lines.filter((line) => line !== ''),
    ].join('\n')
  })
  return (await Promise.all(sections)).join('\n\n')
}

describe('the public types', () => {
  it('are those of test/api/api.txt', async () => {
    const current = `${await declarations()}\n`
    if (process.env['UPDATE_API'] === '1') writeFileSync(SNAPSHOT, current)
    expect(current, 'review the change, then UPDATE_API=1 npx vitest run test/guards/api').toBe(
      readFileSync(SNAPSHOT, 'utf8'),
    )
  })
})

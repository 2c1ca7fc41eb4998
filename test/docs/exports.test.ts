/** The manual shows every export. */
import { join, posix } from 'node:path'
import { expect, it } from 'vitest'
import { ENTRIES } from '../guards/declarations.ts'
import { ROOT } from '../guards/sources.ts'
import { manual } from './documents.ts'

const CODE = manual().flatMap(({ text }) => text.match(/^```[^]*?^```|`[^`\n]+`/gm) ?? [])
const SHOWN = new Set(CODE.join(' ').match(/\w+/g))

it.each(ENTRIES.map((path) => posix.basename(path, '.d.ts')))(
  'the manual names every function, class and constant of the entry point %s',
  async (entry) => {
    const names = Object.keys(await import(join(ROOT, `src/${entry}.ts`)))
    expect(names).not.toEqual([])
    expect(names.filter((name) => !SHOWN.has(name))).toEqual([])
  },
)

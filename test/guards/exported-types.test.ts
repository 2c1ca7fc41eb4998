/** Every type in the signature of a public export can be imported. */
import { describe, expect, it } from 'vitest'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { ENTRIES, exportsOf, parse } from './declarations.ts'
import { ROOT } from './sources.ts'

/** Returns the types in public signatures that have no public name, as `openNode: Config`. */
function hiddenTypes(
  entries: readonly string[],
  read = (path: string) => readFileSync(path, 'utf8'),
) {
  const publicNames = new Map(entries.flatMap((entry) => [...exportsOf(join(ROOT, entry))]))
  const hidden: string[] = []
  for (const { name, path } of publicNames.values()) {
    const { declarations, imported } = parse(read(path))
    const local = new Set([...imported, ...declarations.map((one) => one.name)])
    for (const { text } of declarations.filter((one) => one.name === name)) {
      for (const word of new Set(text.match(/(?<![\w.'"-]|typeof )[A-Z]\w*/g) ?? [])) {
        if (local.has(word) && !publicNames.has(word)) hidden.push(`${name}: ${word}`)
      }
    }
  }
  return hidden.toSorted()
}

/** Returns the optional properties of a declaration that refuse `undefined`. */
function strictOptionals(text: string): readonly string[] {
  const properties = text.matchAll(/readonly (\w+)\?: ((?:[^;{]|\{[^}]*\})*)/g)
  return [...properties].flatMap(([, name = '', type = '']) =>
    /\b(?:undefined|unknown)\b/.test(type) ? [] : [name],
  )
}

describe('the types in public signatures', () => {
  it('take undefined for an optional property, for exactOptionalPropertyTypes', () => {
    const exported = ENTRIES.flatMap((entry) => [...exportsOf(join(ROOT, entry))])
    // The schemas are copied from the specification of Standard Schema.
    const found = exported.flatMap(([, { name, path }]) => {
      if (path.endsWith('/schema.d.ts')) return []
      const { declarations } = parse(readFileSync(path, 'utf8'))
      const own = declarations.filter((one) => one.name === name)
      return own.flatMap(({ text }) => strictOptionals(text).map((one) => `${name}: ${one}`))
    })
    expect(found).toEqual([])
    expect(strictOptionals('{ readonly a?: { b: 1 }; readonly c?: 1 | undefined }')).toEqual(['a'])
  })

  it('have public names: `npm run build`, then export those that this lists', () => {
    expect(hiddenTypes(ENTRIES)).toEqual([])
  })

  it('that have none would be found', () => {
    const found = hiddenTypes(['dist/index.d.ts'], (path) => {
      const text = readFileSync(path, 'utf8')
      return path.endsWith('open-node.d.ts')
        ? `${text}\ndeclare type Hidden = 1;\nexport declare function openNode(a: Hidden): void;\n`
        : text
    })
    expect(found).toContain('openNode: Hidden')
  })
})

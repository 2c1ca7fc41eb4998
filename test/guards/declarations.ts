/** Reads the built `.d.ts` files: what each entry point exports, and how it is declared. */
import { readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { read } from './sources.ts'

/** The declaration files of the entry points, relative to the repository. */
export const ENTRIES = Object.values<{ types?: string }>(
  JSON.parse(read('package.json')).exports,
).flatMap(({ types }) => types?.slice(2) ?? [])

/** A top-level declaration of a `.d.ts` file. */
interface Declaration {
  readonly name: string
  readonly text: string
}

/** The names that a module declares, and those that it takes from other modules of the package. */
interface Module {
  readonly declarations: readonly Declaration[]
  readonly imported: ReadonlySet<string>
}

const DECLARED =
  /^(?:export )?(?:declare )?(?:abstract )?(?:interface|type|class|function|const|enum) (\w+)/

export function parse(text: string): Module {
  const code = text.replace(/\/\*[\s\S]*?\*\//g, '').replace(/^\s*#private;$/gm, '')
  const imported = new Set<string>()
  for (const [, names = ''] of code.matchAll(/^import (?:type )?\{([^}]*)\} from '\.[^']*'/gm)) {
    for (const name of names.split(',')) {
      imported.add(
        name
          .replace(/^\s*type /, '')
          .replace(/.* as /, '')
          .trim(),
      )
    }
  }
  const statements = code.split(/\n(?=(?:export|declare|interface|type|class|import)\b)/)
  const declarations = statements.flatMap((statement) => {
    const name = DECLARED.exec(statement.trim())?.[1]
    return name === undefined ? [] : [{ name, text: statement }]
  })
  return { declarations, imported }
}

/** Maps each name that a module exports to the file that declares it and its name there. */
export function exportsOf(path: string): ReadonlyMap<string, { name: string; path: string }> {
  const code = readFileSync(path, 'utf8').replace(/\/\*[\s\S]*?\*\//g, '')
  const own = parse(code).declarations.filter(({ text }) => text.trim().startsWith('export'))
  const names = new Map(own.map(({ name }) => [name, { name, path }]))
  for (const [, list, from = ''] of code.matchAll(
    /^export (?:type )?(?:\*|\{([^}]*)\}) from '(\.[^']+)'/gm,
  )) {
    const target = join(dirname(path), from.replace(/\.(?:ts|js)$/, '.d.ts'))
    const inner = exportsOf(target)
    for (const item of list?.split(',') ?? inner.keys()) {
      const [name = '', alias = name] = item
        .trim()
        .replace(/^type /, '')
        .split(' as ')
      if (name !== '') names.set(alias, inner.get(name) ?? { name, path: target })
    }
  }
  return names
}

/** Returns the docstring of a declaration, or of its first overload, without the comment's marks. */
export function docstringOf({ name, path }: { name: string; path: string }): string {
  const declared = String.raw`/\*\*((?:(?!\*/)[^])*)\*/\n(?:export )?(?:declare )?\w+ ${name}\b`
  const [, text = ''] = new RegExp(declared).exec(readFileSync(path, 'utf8')) ?? []
  return text.replaceAll(/^ \* ?/gm, '').trim()
}

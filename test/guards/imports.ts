/** What the guards need from the syntax of a file: its imports, and the names that it uses. */
import { dirname, posix } from 'node:path'
import { parseSync } from 'rolldown/utils'
import { filesBelow } from './sources.ts'

/** An import of a file or a package: `import`, `export … from`, `import()` or `require()`. */
export interface Import {
  /** The compiler erases `types`; `static` runs before the file, `dynamic` when it is reached. */
  readonly kind: 'types' | 'static' | 'dynamic'
  /** As written; undefined if it is computed. */
  readonly specifier: string | undefined
  /** The path of the file, if the specifier is relative. */
  readonly file: string | undefined
  /** The package, or the builtin with its `node:`, if the specifier is not relative. */
  readonly package: string | undefined
  readonly line: number
}

/** A parsed TypeScript file. */
export interface Source {
  readonly path: string
  readonly imports: readonly Import[]
  /** Each use of a global that another runtime may lack. */
  readonly globals: readonly { readonly name: string; readonly line: number }[]
  readonly hasOnlyReExports: boolean
}

const RUNTIME_GLOBALS = /^(?:process|global|require|setImmediate|__dirname|__filename)$/

/** Parses every TypeScript file in a folder and below it. */
export function sourcesIn(folder: string): readonly Source[] {
  return filesBelow(folder, '.ts').map(({ path, text }) => sourceOf(path, text))
}

/** Parses a TypeScript file. */
export function sourceOf(path: string, text: string): Source {
  const { program, errors } = parseSync(path, text, { sourceType: 'module' })
  if (errors.length > 0) throw new Error(`${path}: ${errors[0]?.message}`)
  const imports: Import[] = []
  const globals: Source['globals'][number][] = []
  const lineOf = ({ start }: { start: number }) => text.slice(0, start).split('\n').length
  // oxlint-disable-next-line no-explicit-any -- It walks every kind of node.
  const visit = (node: any): void => {
    if (node.type === 'Literal') return
    const isRequire = node.type === 'CallExpression' && node.callee.name === 'require'
    const from = isRequire ? node.arguments[0] : node.source
    if (from)
      imports.push({ kind: kindOf(node), ...targetOf(path, from.value), line: lineOf(node) })
    if (node.type === 'Identifier' && RUNTIME_GLOBALS.test(node.name)) {
      globals.push({ name: node.name, line: lineOf(node) })
    }
    for (const key in node) {
      const isMemberName = key === 'property' && !node.computed
      if (typeof node[key] === 'object' && node[key] !== null && !isMemberName) visit(node[key])
    }
  }
  visit(program)
  const hasOnlyReExports = program.body.every(
    (one) => one.type.startsWith('Export') && 'source' in one && one.source !== null,
  )
  return { path, imports, globals, hasOnlyReExports }
}

function kindOf({ type, importKind, exportKind }: Record<string, string>): Import['kind'] {
  if (type === 'TSImportType' || (importKind ?? exportKind) === 'type') return 'types'
  return type === 'ImportExpression' ? 'dynamic' : 'static'
}

function targetOf(path: string, specifier: string | undefined) {
  const isRelative = specifier?.startsWith('.') === true
  const file = isRelative ? posix.join(dirname(path), specifier) : undefined
  const name = isRelative ? undefined : specifier?.match(/^(?:node:.*|(?:@[^/]+\/)?[^/]+)/)?.[0]
  return { specifier, file, package: name }
}

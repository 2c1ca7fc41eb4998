/** The public operators, as the groups in `src/index.ts` list them. */
import { readFileSync } from 'node:fs'
import { basename } from 'node:path'

/** The source file of an operator. */
export interface OperatorSource {
  /** Its path from the root of the repository. */
  readonly path: string
  /** Its name without `.ts`: `group-by-peer`. */
  readonly name: string
  readonly group: string
  readonly text: string
}

const read = (path: string): string => readFileSync(new URL(`../../${path}`, import.meta.url), 'utf8')

const GROUP = /^\/\/ Operators: (.+)\n((?:export .*\n)+)/gm

/** Every operator, in the order of the manual. */
export const OPERATOR_SOURCES: readonly OperatorSource[] = [
  ...read('src/index.ts').matchAll(GROUP),
].flatMap(([, group = '', lines = '']) =>
  [...lines.matchAll(/'\.\/(.+)'/g)].map(([, file = '']) => ({
    path: `src/${file}`,
    name: basename(file, '.ts'),
    group,
    text: read(`src/${file}`),
  })),
)

/** The exported names of the operators. */
export const OPERATORS: readonly string[] = OPERATOR_SOURCES.map(({ name }) => camelCase(name))

/** `group-by-peer` → `groupByPeer`. */
export function camelCase(name: string): string {
  return name.replace(/-(\w)/g, (_, letter: string) => letter.toUpperCase())
}

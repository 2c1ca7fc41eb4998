/** The source files of the public operators. */
import { readFileSync, readdirSync } from 'node:fs'
import { basename } from 'node:path'

const ROOT = new URL('../../', import.meta.url)
const paths = [
  ...readdirSync(new URL('src/operators/', ROOT))
    .filter((file) => file.endsWith('.ts'))
    .map((file) => `src/operators/${file}`),
  ...['handle', 'reply-with', 'request'].map((name) => `src/services/requests/${name}.ts`),
]

export const OPERATOR_SOURCES = paths
  .map((path) => ({
    path,
    name: basename(path, '.ts'),
    text: readFileSync(new URL(path, ROOT), 'utf8'),
  }))
  .toSorted((a, b) => (a.name < b.name ? -1 : 1))

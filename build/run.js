// @ts-check
/** `npm run build`: writes `dist` afresh. */
import { readFileSync, rmSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { bundle } from './bundle.js'
import { writeDeclarations } from './declarations.js'

const root = dirname(import.meta.dirname)
/** @type {{ exports: Record<string, string | { default: string }>, bin: Record<string, string> }} */
const manifest = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'))
const nameOf = (/** @type {string} */ path) => path.replace(/^\.\/dist\/(.*)\.js$/, '$1')
const entries = Object.values(manifest.exports).flatMap((target) =>
  typeof target === 'string' ? [] : nameOf(target.default),
)

rmSync(join(root, 'dist'), { recursive: true, force: true })
if (!writeDeclarations(root, entries)) process.exit(1)
await bundle(root, [...entries, ...Object.values(manifest.bin).map(nameOf)])

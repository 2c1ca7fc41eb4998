// @ts-check
/** `npm run build`: writes `dist` afresh. */
import { readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'

try {
  import.meta.resolve('rolldown')
} catch {
  // npm leaves the development dependencies out under NODE_ENV=production.
  console.error('The build needs the development dependencies: run `npm ci --include=dev`.')
  process.exit(1)
}
const { bundle, bundleAlone } = await import('./bundle.js')
const { writeDeclarations } = await import('./declarations.js')

const BROWSER_ENTRY = 'definitions-browser'

const root = join(import.meta.dirname, '../..')
/** @type {{ exports: Record<string, string | Record<string, string>>, bin: Record<string, string> }} */
const manifest = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'))
const nameOf = (/** @type {string} */ path) => path.replace(/^\.\/dist\/(.*)\.js$/, '$1')
const entries = Object.values(manifest.exports)
  .flatMap((target) => (typeof target === 'string' ? [] : Object.values(target)))
  .filter((path) => path.endsWith('.js'))
  .map(nameOf)

rmSync(join(root, 'dist'), { recursive: true, force: true })
const forNode = entries.filter((name) => name !== BROWSER_ENTRY)
if (!writeDeclarations(root, forNode)) process.exit(1)
await bundleAlone(root, BROWSER_ENTRY)
await bundle(root, [...forNode, ...Object.values(manifest.bin).map(nameOf)])

const cli = join(root, 'dist', 'cli')
const { completionScripts } = await import(pathToFileURL(join(cli, 'completion-scripts.js')).href)
for (const [name, script] of await completionScripts()) writeFileSync(join(cli, name), script)

/** Bundles the dashboard's page into `dist`, with the licences of the libraries in it. */
import { readFileSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { dirname, join } from 'node:path'
import { build } from 'rolldown'

const LIBRARIES = ['preact', 'uplot']
const here = import.meta.dirname
const out = join(here, '../../../dist/dashboard/page')
const { resolve } = createRequire(import.meta.url)
const read = (/** @type {string[]} */ ...path) => readFileSync(join(...path), 'utf8')
const folderOf = (/** @type {string} */ name) => dirname(resolve(`${name}/package.json`))

await build({
  input: join(here, 'page.tsx'),
  tsconfig: join(here, 'tsconfig.json'),
  output: { file: join(out, 'page.js'), minify: true },
})
const files = {
  'index.html': read(here, 'index.html'),
  'icon.svg': read(here, 'icon.svg'),
  'page.css': `${read(folderOf('uplot'), 'dist/uPlot.min.css')}\n${read(here, 'page.css')}`,
  'LICENSES.txt': LIBRARIES.map((name) => `${name}\n\n${read(folderOf(name), 'LICENSE')}`).join(
    '\n\n',
  ),
}
for (const [name, text] of Object.entries(files)) writeFileSync(join(out, name), text)

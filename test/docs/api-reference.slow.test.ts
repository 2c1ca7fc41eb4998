/** The pages that `npm run docs` writes. */
import { execFileSync } from 'node:child_process'
import { readFileSync, readdirSync } from 'node:fs'
import { join, posix } from 'node:path'
import { parseHTML } from 'linkedom'
import { beforeAll, expect, it } from 'vitest'
import { tempFolder } from '../../tools/harness/temp-folder.js'
import { ENTRIES, docstringOf, exportsOf } from '../guards/declarations.ts'
import { ROOT } from '../guards/sources.ts'

const pages = new Map<string, ReturnType<typeof parseHTML>['document']>()
const lettersOf = (text: string) => text.replaceAll(/[^a-z]/gi, '')

beforeAll(() => {
  const folder = join(tempFolder(), 'api')
  execFileSync('npm', ['run', '-s', '--prefix', 'tools/build/docs', 'write', '--', '--out', folder], { cwd: ROOT })
  for (const path of readdirSync(folder, { recursive: true, encoding: 'utf8' }))
    if (path.endsWith('.html')) pages.set(path, parseHTML(readFileSync(join(folder, path), 'utf8')).document)
}, 300_000)

it('each export has a page with every line of its docstring', () => {
  const exported = ENTRIES.flatMap((entry) => [...exportsOf(join(ROOT, entry))])
  const missing = exported.filter(([alias, { name }]) => alias === name).flatMap(([name, declaration]) => {
    const own = [...pages].filter(([path]) => path.endsWith(`.${name}.html`))
    const shown = lettersOf(own.map(([, page]) => page.body.textContent).join())
    const docstring = docstringOf(declaration)
    if (docstring === '') return `${name} has no docstring`
    const lines = docstring.replaceAll(/@(param|typeParam) \S+|@\w+|```.*/g, '\n').split('\n')
    return lines.filter((line) => !shown.includes(lettersOf(line))).map((line) => `${name}: ${line}`)
  })
  expect(exported.length).toBeGreaterThan(400)
  expect(missing).toEqual([])
})

it('the header of an entry point describes it, and not its first export', () => {
  const having = [...pages].filter(([, page]) => page.body.textContent.includes('The public API of'))
  expect(having.map(([path]) => path)).toEqual(['index.html', 'modules/rx-cluster.html'])
  expect([...pages.keys()].filter((path) => path.startsWith('modules/rx-cluster'))).toHaveLength(ENTRIES.length)
})

it('each overload has a description', () => {
  const overloads = [...pages].filter(([path]) => path.startsWith('functions/')).flatMap(([path, page]) =>
    [...page.querySelectorAll('.col-content > section > .tsd-signatures > li')].map((item) => ({ path, item })),
  )
  expect(overloads.filter(({ path }) => path.endsWith('.request.html')).length).toBeGreaterThan(1)
  expect(overloads.filter(({ item }) => !item.querySelector('.tsd-comment')).map(({ path }) => path)).toEqual([])
})

it('links work, whether or not the file system ignores case', () => {
  const targets = [...pages].flatMap(([path, page]) =>
    [...page.querySelectorAll('a[href]')]
      .map((link) => link.getAttribute('href').split('#')[0])
      .filter((to) => to !== '' && !to.startsWith('https:'))
      .map((to) => posix.join(path, '..', to)),
  )
  expect(targets).toContain('functions/rx-cluster.defineRequest.html')
  expect(targets.filter((to) => !pages.has(to))).toEqual([])
  expect(new Set([...pages.keys()].map((path) => path.toLowerCase())).size).toBe(pages.size)
})

/** The declarations of each entry point compile in a project that does not set `skipLibCheck`. */
import { execFile } from 'node:child_process'
import { cpSync, existsSync, mkdirSync, readdirSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { tempFolder } from '../../tools/harness/temp-folder.js'
import { ROOT, read } from './sources.ts'

const OLDEST = join(ROOT, 'tools/checks/oldest-typescript/node_modules/typescript/bin/tsc')
const { exports } = JSON.parse(read('package.json')) as { exports: Record<string, unknown> }
const ENTRY_POINTS = Object.keys(exports)
  .filter((path) => !path.endsWith('.json'))
  .map((path) => `rx-cluster${path.slice(1)}`)
const WRONG_RESULT = "updateOnce(store, { ...call, schema: Order }, () => ({ status: 'paid' as const }))"

/** Returns a project with a copy of the package, so that its errors have a path of their own. */
function project() {
  const folder = tempFolder()
  const modules = join(folder, 'node_modules')
  mkdirSync(join(modules, 'rx-cluster'), { recursive: true })
  for (const name of ['dist', 'package.json'])
    cpSync(join(ROOT, name), join(modules, 'rx-cluster', name), {
      recursive: true,
      filter: (path) => !path.endsWith('.js'),
    })
  for (const name of readdirSync(join(ROOT, 'node_modules')).filter((one) => one[0] !== '.'))
    symlinkSync(join(ROOT, 'node_modules', name), join(modules, name), 'junction')
  return folder
}

/** Returns the errors of the project and of this package. Those of other packages are left out. */
async function errorsOf(tsc: string) {
  const cwd = project()
  const compilerOptions = { module: 'node16', target: 'es2022', strict: true, types: ['node'] }
  writeFileSync(join(cwd, 'tsconfig.json'), JSON.stringify({ compilerOptions, files: ['main.mts'] }))
  // The mistake shows that types were checked: a compiler stops early after a syntax error.
  const lines = ENTRY_POINTS.map((name, at) => `export * as entry${at} from '${name}'`)
  const callbacks = [read('test/api/types/literals.ts'), WRONG_RESULT]
  writeFileSync(join(cwd, 'main.mts'), ["export const wrong: number = ''", ...lines, ...callbacks].join('\n'))
  const output = await new Promise<string>((resolve) => {
    const options = { cwd, maxBuffer: 2 ** 26 }
    execFile(process.execPath, [tsc, '--noEmit'], options, (_, out, err) => resolve(out + err))
  })
  return output.split(/\n(?! )/).filter((line) => /^(error|main\.mts|node_modules\/rx-cluster\/)/.test(line))
}

it.for([
  ['TypeScript 5.2', OLDEST],
  ["this project's TypeScript", join(ROOT, 'node_modules/typescript/bin/tsc')],
] as const)('%s compiles every entry point, and callbacks with literals', { timeout: 300_000 }, async ([, tsc], { skip }) => {
  if (!existsSync(tsc) && !process.env['CI']) skip('run npm ci --prefix tools/checks/oldest-typescript')
  expect(await errorsOf(tsc)).toEqual([
    expect.stringMatching(/^main\.mts\(1,.*TS2322/),
    expect.stringContaining("Property 'total' is missing"),
  ])
})

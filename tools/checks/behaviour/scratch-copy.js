// @ts-check
/**
 * Builds a temporary checkout with the library of any checkout, and the scenarios of this tree. The
 * scenarios import `src` by path, so they must lie beside the library that they run.
 */
import {
  cpSync,
  existsSync,
  mkdirSync,
  readFileSync,
  readdirSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { basename, dirname, join, relative, sep } from 'node:path'
import { Program } from '../../harness/program.js'
import { tempFolder } from '../../harness/temp-folder.js'

export const THIS_TREE = join(import.meta.dirname, '../../..')

/** What a scratch copy takes from the checkout. It builds `dist` itself, which is then never stale. */
const LIBRARY = ['src', 'package.json', 'tsconfig.json', 'tsconfig.build.json']
/** What a scratch copy takes from this tree. The configuration of Vitest imports from `.ci`. */
const SCENARIOS = ['test', 'tools/harness', 'examples/services', '.ci', 'vitest.config.ts']
/**
 * The files through which the scenarios use internals of `src`. Everything else in the scenarios
 * uses only public entry points, and paths in `dist` that `tools/build/bundle.js` keeps stable.
 */
const ADAPTERS = [
  'test/services/flow/simulated-bus.ts',
  'test/scenarios/applications/simulator-internals.js',
]

/** Returns the program that builds a checkout, from its `build` script, because releases differ in it. */
function buildProgramOf(/** @type {string} */ checkout) {
  const { scripts } = JSON.parse(readFileSync(join(checkout, 'package.json'), 'utf8'))
  return String(scripts.build.split(' ')[1])
}

/** Returns why a folder is no checkout of this library, or undefined if it is one. */
export function checkoutProblem(/** @type {string} */ checkout) {
  const missing = LIBRARY.find((path) => !existsSync(join(checkout, path)))
  if (missing !== undefined) return `it has no ${missing}`
  const manifest = readFileSync(join(checkout, 'package.json'), 'utf8')
  return /"name":\s*"rx-cluster"/.test(manifest) ? undefined : 'its package.json has another name'
}

/** Returns the path of a built scratch copy, which is removed when this process ends. */
export async function buildScratchCopy(/** @type {string} */ checkout) {
  const scratch = tempFolder()
  const library = [...LIBRARY, dirname(buildProgramOf(checkout))]
  for (const path of library) copy(join(checkout, path), join(scratch, path))
  for (const path of SCENARIOS) copy(join(THIS_TREE, path), join(scratch, path))
  // Both sides get the packages of this tree. Each package has its own link, because Vite writes
  // its caches into `node_modules`.
  mkdirSync(join(scratch, 'node_modules'))
  for (const name of readdirSync(join(THIS_TREE, 'node_modules'))) {
    if (name.startsWith('.')) continue
    const path = join('node_modules', name)
    symlinkSync(join(THIS_TREE, path), join(scratch, path), 'junction')
  }
  await build(scratch, checkout)
  return scratch
}

/**
 * Replaces the adapters in a scratch copy by those of the checkout, which fit its `src`. They are
 * found by their file names, because tests move with the code that they test.
 *
 * @param {string} scratch
 * @param {string} checkout
 * @returns the paths of the adapters that the checkout has
 */
export function useOwnAdapters(scratch, checkout) {
  if (!existsSync(join(checkout, 'test'))) return []
  // This folder is as deep as `test`, so its relative imports lead to `src`.
  const ownTests = join(scratch, 'own-test')
  copy(join(checkout, 'test'), ownTests)
  const paths = readdirSync(ownTests, { recursive: true, encoding: 'utf8' })
  return ADAPTERS.flatMap((adapter) => {
    const own = paths.find((path) => basename(path) === basename(adapter))
    if (own === undefined) return []
    const file = join(scratch, adapter)
    const specifier = relative(dirname(file), join(ownTests, own)).replaceAll(sep, '/')
    writeFileSync(file, `export * from '${specifier}'\n`)
    return [join('test', own)]
  })
}

/** @param {string} from @param {string} to */
function copy(from, to) {
  cpSync(from, to, { recursive: true, dereference: true })
}

/** @param {string} scratch @param {string} checkout */
async function build(scratch, checkout) {
  // The build starts the compiler. A process group lets an interrupt end both of them, before the
  // scratch copy is removed with their temporary files.
  const program = new Program([process.execPath, buildProgramOf(checkout)], {
    cwd: scratch,
    env: { ...process.env, TMPDIR: scratch },
    detached: true,
  })
  const { pid } = program.child
  function killGroup() {
    if (pid !== undefined && process.platform !== 'win32') process.kill(-pid, 'SIGKILL')
  }
  process.prependListener('exit', killGroup)
  program.child.once('exit', () => process.off('exit', killGroup))
  const ending = await program.ended
  if (ending.code !== 0) throw new Error(`The build of ${checkout} ${program.describeEnd(ending)}`)
}

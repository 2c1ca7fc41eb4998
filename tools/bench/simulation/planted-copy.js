/** Compiled copies of the sources, each with a planted bug. */
import { cpSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { compileProject } from './compiled.js'
import { dirname, join } from 'node:path'

const ROOT = new URL('../../../', import.meta.url).pathname
/** Below the root, where imports find the packages. */
const COPIES = join(ROOT, '.built/copies')

let copies = 0

/**
 * Copies the sources, edits and compiles them. Each copy has its own address, so that it imports
 * nothing of another one.
 *
 * @param edits `[file, find, replacement]`; the file is a path below `src`, without `.ts`
 * @param module what the caller wants to import, as a path below the root; it may import files of
 *   its folder and of `src`
 * @returns the URL of a compiled file, and how to remove the copy
 */
export function plantedCopy(edits, module) {
  const folder = join(COPIES, `${process.pid}-${++copies}`)
  cpSync(join(ROOT, 'src'), join(folder, 'src'), { recursive: true })
  cpSync(join(ROOT, dirname(module)), join(folder, dirname(module)), { recursive: true })
  for (const [name, find, replacement] of edits) {
    const file = join(folder, 'src', `${name}.ts`)
    const text = readFileSync(file, 'utf8')
    if (text.split(find).length !== 2) throw new Error(`${name}.ts has not once: ${find}`)
    writeFileSync(
      file,
      text.replace(find, () => replacement),
    )
  }
  const project = join(folder, 'tsconfig.json')
  const compilerOptions = { noEmit: false, noCheck: true, rootDir: '.', outDir: 'built' }
  const include = [module, 'src/testing/explore/explore-worker.ts']
  const config = { extends: join(ROOT, 'tsconfig.json'), compilerOptions, include }
  writeFileSync(project, JSON.stringify(config))
  compileProject(project)
  return {
    url: (file) => new URL(`file://${join(folder, 'built', file.replace(/\.ts$/, '.js'))}`),
    remove: () => rmSync(folder, { recursive: true, force: true }),
  }
}

/**
 * Compiles the sources and the planted protocols of the tests: workers of Node 20 cannot load
 * TypeScript.
 */
import { fileURLToPath } from 'node:url'
import { spawnSync } from 'node:child_process'

const path = (name) => fileURLToPath(new URL(name, import.meta.url))

/** Not in this folder, whose own packages are for other libraries. */
const BUILT = new URL('../../../.built/scenarios/', import.meta.url)

/** @returns the URL of a compiled file of the repository */
export function compiled(file) {
  return new URL(file.replace(/\.ts$/, '.js'), BUILT)
}

/** Compiles the files that have changed. */
export function compile() {
  compileProject(path('./tsconfig.json'))
}

/** @param project the path of a tsconfig.json */
export function compileProject(project) {
  const tsc = path('../../../node_modules/typescript/bin/tsc')
  const { status, stdout } = spawnSync(process.execPath, [tsc, '-p', project], { encoding: 'utf8' })
  if (status !== 0) throw new Error(`${project} does not compile:\n${stdout}`)
}

// @ts-check
/** Type-checks `src`, and writes the declarations that an entry point reaches. */
import { spawnSync } from 'node:child_process'
import { cpSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { createRequire } from 'node:module'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'

const COMMENT = /\/\*[^]*?\*\//g
const RELATIVE_IMPORT = /\b(?:from |import ?\(?)['"](\.[^'"]*)\.[jt]s['"]/g

/**
 * @param {string} root the folder of the repository
 * @param {readonly string[]} entries the entry points, as paths in `src` without extension
 * @returns whether `src` compiles; if not, the compiler has printed why
 */
export function writeDeclarations(root, entries) {
  const typescript = dirname(createRequire(import.meta.url).resolve('typescript/package.json'))
  const all = mkdtempSync(join(tmpdir(), 'rx-cluster-types-'))
  try {
    const command = [join(typescript, 'bin/tsc'), '-p', 'tsconfig.build.json', '--outDir', all]
    if (spawnSync(process.execPath, command, { cwd: root, stdio: 'inherit' }).status !== 0) {
      return false
    }
    const reached = new Set(entries)
    for (const name of reached) {
      const file = join(all, `${name}.d.ts`)
      cpSync(file, join(root, 'dist', `${name}.d.ts`))
      const code = readFileSync(file, 'utf8').replaceAll(COMMENT, '')
      for (const [, path = ''] of code.matchAll(RELATIVE_IMPORT))
        reached.add(join(name, '..', path))
    }
    return true
  } finally {
    rmSync(all, { recursive: true, force: true })
  }
}

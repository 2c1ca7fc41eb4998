import { execFileSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, readFileSync, symlinkSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { absolute } from './documents.ts'

/**
 * Creates a temporary project with the unpacked tarball, its dependencies, RxJS and `packages`.
 * These are linked from this repository, so no registry is needed.
 */
export function createPackedProject(packages: readonly string[] = []): string {
  const project = mkdtempSync(join(tmpdir(), 'rx-cluster-tutorial-'))
  const installed = join(project, 'node_modules/rx-cluster')
  mkdirSync(installed, { recursive: true })
  const pack = ['pack', '--ignore-scripts', '--silent', '--pack-destination', project]
  const tarball = execFileSync('npm', pack, { cwd: absolute('.'), encoding: 'utf8' }).trim()
  execFileSync('tar', ['-xzf', join(project, tarball), '--strip-components=1', '-C', installed])
  const { dependencies } = JSON.parse(readFileSync(join(installed, 'package.json'), 'utf8'))
  for (const name of new Set([...Object.keys(dependencies), 'rxjs', ...packages])) {
    const link = join(project, 'node_modules', name)
    mkdirSync(dirname(link), { recursive: true })
    symlinkSync(absolute(`node_modules/${name}`), link)
  }
  return project
}

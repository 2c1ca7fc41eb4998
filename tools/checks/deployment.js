/**
 * Runs the commands of docs/running/deployment.md as they stand, in an empty folder, on loopback.
 * Then applies the Kubernetes recipes to an API server, if there is one.
 */
import { mkdtempSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { join } from 'node:path'
import { spawnSync } from 'node:child_process'
import { tmpdir } from 'node:os'
import { checkRecipes } from './kubernetes.js'

const ROOT = fileURLToPath(new URL('../..', import.meta.url))
const USAGE = `usage: npm run check:deployment

Makes a cluster of five nodes with keys, restarts it, adds a sixth node and stops it, with the
commands of docs/running/deployment.md. It needs Linux, bash and curl, and half a minute.

If kube-apiserver, etcd and kubectl are on the PATH, it also applies the Kubernetes recipes to a
namespace of the level "restricted". conda-forge has them as kubernetes-server, etcd and
kubernetes-client.`

if (process.argv.includes('--help')) {
  console.log(USAGE)
  process.exit(0)
}
const text = readFileSync(join(ROOT, 'docs/running/deployment.md'), 'utf8')
const blocks = [...text.matchAll(/```sh\n(.*?)```/gs)].map(([, block]) => block)
const folder = mkdtempSync(join(tmpdir(), 'rx-cluster-deployment-'))
const programs = join(folder, 'node_modules/.bin')
mkdirSync(programs, { recursive: true })
const program = `#!/bin/sh\nexec '${process.execPath}' '${ROOT}dist/cli/main.js' "$@"\n`
writeFileSync(join(programs, 'rx-cluster'), program, { mode: 0o755 })
const script = `set -eo pipefail\ntrap 'kill $(cat *.pid) 2>&- || true' EXIT\n${blocks.join('\n')}`
const { status } = spawnSync('bash', ['-c', script], {
  cwd: folder,
  stdio: 'inherit',
  timeout: 120_000,
})
if (status === 0) rmSync(folder, { recursive: true })
console.log(status === 0 ? `${blocks.length} blocks ran` : `failed; the logs are in ${folder}`)
console.log(await checkRecipes())
process.exit(status === 0 ? 0 : 1)

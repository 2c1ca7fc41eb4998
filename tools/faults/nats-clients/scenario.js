/** Runs the tests of NATS with the oldest and the newest client. Needs the package registry. */
import { execFileSync, spawnSync } from 'node:child_process'
import { cpSync, readFileSync, readdirSync, symlinkSync, writeFileSync } from 'node:fs'
import { delimiter, dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { withDirectory } from '../../harness/temp-folder.js'

const ROOT = fileURLToPath(new URL('../../..', import.meta.url))
const COPIED = 'src dist test tools .ci examples docs package.json vitest.config.ts'.split(' ')
/** The version of the client, and the major of Node.js. */
const CLIENTS = { oldest: ['3.0.0', '20'], newest: ['latest', '24'] }

export const about = 'the tests of NATS with other versions of its client, from the registry'

export const options = {
  client: { default: 'both', choices: ['both', ...Object.keys(CLIENTS)], about: 'which version' },
}

/** A run of all scenarios leaves it out. */
export const variants = []

export { natsAbsence as absence } from '../../harness/nats.js'

/** @param {{ client: string }} settings */
export async function run({ client }) {
  const problems = []
  for (const [name, versions] of Object.entries(CLIENTS)) {
    if (client !== 'both' && client !== name) continue
    if (!(await withDirectory((directory) => passes(directory, ...versions)))) {
      problems.push(`the tests fail with the ${name} client`)
    }
  }
  return { ok: problems.length === 0, problems }
}

/** @param {string} directory @param {string} version @param {string} major @returns {boolean} */
function passes(directory, version, major) {
  const runtime = `node-${process.platform}-${process.arch}`
  const modules = join(directory, 'node_modules')
  writeFileSync(join(directory, 'package.json'), '{}')
  const packages = [`@nats-io/transport-node@${version}`, `${runtime}@${major}`]
  execFileSync('npm', ['install', '--silent', '--no-audit', '--ignore-scripts', ...packages], {
    cwd: directory,
  })
  const own = new Set(readdirSync(modules))
  for (const name of readdirSync(join(ROOT, 'node_modules'))) {
    if (!own.has(name) && !name.startsWith('.'))
      symlinkSync(join(ROOT, 'node_modules', name), join(modules, name))
  }
  for (const name of COPIED) cpSync(join(ROOT, name), join(directory, name), { recursive: true })
  const node = join(modules, runtime, 'bin', 'node')
  const installed = JSON.parse(
    readFileSync(join(modules, '@nats-io/transport-node/package.json'), 'utf8'),
  )
  console.error(`  client ${installed.version} on Node.js ${major}`)
  const env = { ...process.env, PATH: [dirname(node), process.env.PATH].join(delimiter) }
  const args = [join(modules, 'vitest', 'vitest.mjs'), 'run', 'test/node/transports/nats', '--maxWorkers=1']
  return spawnSync(node, args, { cwd: directory, env, stdio: ['ignore', 2, 2] }).status === 0
}

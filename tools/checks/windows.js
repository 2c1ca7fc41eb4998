// @ts-check
/** `npm run check:windows`: the packed package on the Windows build of Node.js, under Wine. */
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { readOptions } from '../harness/options.js'
import { EXIT_SKIPPED, KEEP, runCheck } from './steps.js'
import { missingForWine, setUpWine, windowsPath } from './windows/wine.js'

const ROOT = fileURLToPath(new URL('../..', import.meta.url))
const SCENARIO = fileURLToPath(new URL('windows/scenario.js', import.meta.url))

/** Each has a title, a system and the name of a scenario. The last five go on with the same folders. */
const STEPS = /** @type {const} */ ([
  ['the quick start', 'windows', 'quickStart'],
  ['the store tutorial', 'windows', 'storeTutorial'],
  ['the Paxos tutorial', 'windows', 'paxosTutorial'],
  ['printed commands in cmd.exe', 'windows', 'printedCommands'],
  ['the TLS config of Windows on Linux', 'linux', 'tlsNode'],
  ['a follower catches up while the leader compacts', 'windows', 'catchUp'],
  ['replicas are killed one by one, and all at once', 'windows', 'kills'],
  ['their folders on Linux', 'linux', 'reopen'],
  ['the folders of Linux on Windows', 'windows', 'reopen'],
  ['store backup, inspect and recover', 'windows', 'storeCommands'],
  ['the recovered folders on Linux', 'linux', 'reopen'],
])

const USAGE = `Usage: npm run -s check:windows -- [options]

Installs the packed package with the README's commands in cmd.exe, and runs these steps on the
Windows build of Node.js, under Wine:

${STEPS.map(([title]) => `  ${title}`).join('\n')}

Needs Linux, root (for namespaces), Debian's packages wine64 and iproute2, the package registry,
and micromamba, which fetches Node.js and OpenSSL for Windows from conda-forge.

Exit code 1 when a step fails, and ${EXIT_SKIPPED} when something that it needs is missing.`

const { node, keep, json } = readOptions(USAGE, {
  node: { default: 22, min: 20, value: 'major', about: 'the version of Node.js' },
  keep: KEEP,
}).values

const missing = missingForWine()
if (missing.length > 0) {
  const skipped = `it needs ${missing.join(', and ')}`
  console.log(json ? JSON.stringify({ check: 'check:windows', skipped }) : `check:windows: skipped, because ${skipped}`)
  process.exit(EXIT_SKIPPED)
}

await runCheck('check:windows', { keep, json }, async (/** @type {import('./steps.js').Check} */ check) => {
  const wine = await check.step(`Wine with Node.js ${node}`, () => setUpWine(check, node))
  if (wine === undefined) return
  const cwd = await check.step("the README's installation in cmd.exe", () => install(check, wine))
  if (cwd === undefined) return
  await check.step("the README's election is compiled on Linux", () => compileElection(check, join(cwd, 'election')))
  for (const [title, system, name] of STEPS) {
    await check.step(title, () =>
      system === 'windows' ? wine.run(['node', windowsPath(SCENARIO), name], { cwd }) : wine.runOnLinux([process.execPath, SCENARIO, name], { cwd }),
    )
  }
})

/**
 * Packs on Linux, which has the tools of the build, and gives the README's other lines to cmd.exe.
 *
 * @param {import('./steps.js').Check} check
 * @param {import('./windows/wine.js').Wine} wine
 * @returns {Promise<string>} the folder of the project
 */
async function install({ execute, directory }, wine) {
  // Many folders of users have a space in their path.
  const place = join(directory, 'my projects')
  const [clone, trial, cache] = [join(place, 'clone'), join(directory, 'trial'), join(directory, 'npm-cache')]
  const project = join(place, 'hello')
  for (const folder of [clone, trial, project]) mkdirSync(folder, { recursive: true })
  const packed = await execute('npm', ['pack', '--silent', '--pack-destination', project], { cwd: ROOT })
  const tarball = join(project, `${packed.trim().split('\n').at(-1)}`)

  // Wine has no network, so an installation on Linux fills the cache first.
  await execute('npm', ['install', '--prefix', trial, '--cache', cache, '--ignore-scripts', '--silent', '--no-audit', tarball, 'rxjs'])
  const registry = (await execute('npm', ['config', 'get', 'registry'])).trim()
  const env = { npm_config_cache: windowsPath(cache), npm_config_registry: registry, npm_config_offline: 'true', npm_config_audit: 'false' }

  const [, lines = ''] = /^npm pack .*\n([^`]*)/m.exec(readFileSync(join(ROOT, 'README.md'), 'utf8')) ?? []
  // Unlike a prompt, a batch file does not return from npm.cmd without `call`.
  writeFileSync(join(clone, 'install.cmd'), lines.replaceAll('npm ', 'call npm ').replaceAll('\n', '\r\n'))
  await wine.run(['cmd', '/c', 'install.cmd'], { cwd: clone, env })
  return project
}

/**
 * Writes the README's files and its search as JavaScript. The clone's compiler is a Linux program.
 *
 * @param {import('./steps.js').Check} check
 * @param {string} cwd
 */
async function compileElection({ execute }, cwd) {
  mkdirSync(cwd)
  writeFileSync(join(cwd, 'package.json'), '{ "type": "module" }')
  const pages = ['README.md', 'docs/protocols/paxos.md'].map((page) => readFileSync(join(ROOT, page), 'utf8'))
  const blocks = pages.join('').matchAll(/^```(typescript|json)\n(?:\/\/ (\S+)\n)?([^]*?)^```/gm)
  for (const [, language, name = 'search.ts', code = ''] of blocks) writeFileSync(join(cwd, language === 'json' ? 'config.json' : name), code)
  const tsc = join(ROOT, 'node_modules/typescript/bin/tsc')
  await execute(process.execPath, [tsc, '--noCheck', '--module', 'nodenext', 'election.test.ts', 'main.ts', 'search.ts'], { cwd })
}

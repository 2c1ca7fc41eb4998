/**
 * `npm run check:package`: packs, lints the tarball, and installs it into empty projects.
 *
 * Each project is one way to use the package. Its program opens two nodes over TCP, delivers an
 * envelope, and simulates a cluster; it prints `delivered` when both work.
 */
import { StepFailure, StepSkipped, KEEP, runCheck } from './steps.js'
import { checkPackage, createPackageFromTarballData } from '@arethetypeswrong/core'
import { mkdirSync, readFileSync, readdirSync, writeFileSync } from 'node:fs'
import { PROJECTS } from './projects.js'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { formatMessage } from 'publint/utils'
import { join, normalize } from 'node:path'
import { readOptions } from '../harness/options.js'
import { runStoreProject } from './store-project/run.js'
import { publint } from 'publint'

const ROOT = fileURLToPath(new URL('../..', import.meta.url))
const MANIFEST = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8'))

/** The ESM profile: a package of ES modules has no types for these. */
const RESOLUTIONS_IGNORED = new Set(['node10', 'node16-cjs'])

const USAGE = `Usage: npm run -s check:package -- [options]

Packs the package and checks the tarball: publint, the types of the ESM profile, links of the
documents, known vulnerabilities, and that two fresh clones give the same bytes. Installs it into
empty projects and runs a node in each. The project "git" installs the latest commit instead; it
and "tarball" also run a store in four processes, "tarball" on the oldest supported RxJS.
"yarn" runs the README's files and a store under Yarn 4, "dockerfile" follows that file without
Docker, and "without-zeromq" runs bundles on TLS and NATS.
The "nest" projects run the NestJS guide, its
Jest set-up and test/nestjs on Nest 10, 11 and 12. Needs the package registry.

Exit code 1 when a step fails.`

const { only, keep, json } = readOptions(USAGE, {
  only: { choices: Object.keys(PROJECTS), value: 'name', about: `install into one project: ${Object.keys(PROJECTS).join(', ')}` },
  keep: KEEP,
}).values

await runCheck('check:package', { keep, json }, async (check) => {
  const { step, execute, directory } = check
  const packed = await step('pack', () => pack(execute, directory))
  if (packed === undefined) return
  const { tarball, files } = packed
  const data = readFileSync(tarball)
  await step('publint', () => lint(data))
  await step('types, ESM profile', () => checkTypes(data))
  await step('links of the documents', () => checkLinks(files))
  if (only === undefined) {
    await step('npm audit', () => audit(execute))
    await step('two clones, one tarball', () => compareClones(execute, directory))
  }
  for (const [name, project] of Object.entries(PROJECTS)) {
    if (only !== undefined && name !== only) continue
    await step(name, async () => {
      const cwd = join(directory, name)
      if (project.installAndRun) return project.installAndRun(check, cwd, tarball)
      const source = project.fromGit ? await gitSource(execute) : tarball
      await runProject(project, { execute, source, cwd })
      if (project.hasStore) await runStoreProject(check, cwd)
      await project.run?.(check, cwd)
    })
  }
})

/** @returns the path of the tarball, and the paths in it */
async function pack(execute, directory) {
  const args = ['pack', '--json', '--silent', '--pack-destination', directory]
  const out = await execute('npm', args, { cwd: ROOT })
  // The build of `prepare` may print lines before the JSON.
  const [{ filename, files }] = JSON.parse(out.slice(out.indexOf('[')))
  return { tarball: join(directory, filename), files: files.map(({ path }) => path) }
}

/**
 * @param {import('./steps.js').Check['execute']} execute
 * @returns {Promise<string>} the latest commit, as `npm install` names it
 */
async function gitSource(execute) {
  const commit = await execute('git', ['rev-parse', 'HEAD'], { cwd: ROOT })
  return `git+${pathToFileURL(ROOT).href.replace(/\/$/, '')}#${commit.trim()}`
}

async function audit(execute) {
  try {
    // Under `npm run -s`, npm would inherit the silence and not say why it failed.
    await execute('npm', ['audit', '--no-fund', '--loglevel=warn'], { cwd: ROOT })
  } catch (failure) {
    if (!failure.message.includes('audit endpoint returned an error')) throw failure
    throw new StepSkipped('the registry offers no audits')
  }
}

/** Builds the latest commit twice, as a user would who compares it with the published package. */
async function compareClones(execute, directory) {
  // Modes of files are part of the tarball.
  process.umask(0o022)
  const environments = { one: {}, other: { TZ: 'Asia/Tokyo', LANG: 'tr_TR.UTF-8' } }
  const hashes = []
  for (const [name, env] of Object.entries(environments)) {
    const cwd = join(directory, `clone-${name}`)
    await execute('git', ['clone', '--quiet', ROOT, cwd])
    const quiet = ['--no-audit', '--no-fund', '--silent', '--prefer-offline']
    await execute('npm', ['ci', '--ignore-scripts', ...quiet], { cwd, env })
    const out = await execute('npm', ['pack', '--json', '--silent'], { cwd, env })
    hashes.push(JSON.parse(out.slice(out.indexOf('[')))[0].integrity)
  }
  console.error(`        ${hashes[0]}`)
  if (hashes[0] !== hashes[1]) throw new StepFailure(`the other clone has ${hashes[1]}`)
}

async function lint(data) {
  const tarball = data.buffer.slice(data.byteOffset, data.byteOffset + data.byteLength)
  const { messages } = await publint({ pack: { tarball }, strict: true })
  fail(messages.map((message) => `${message.type}: ${formatMessage(message, MANIFEST)}`))
}

async function checkTypes(data) {
  const { types, problems = [] } = await checkPackage(createPackageFromTarballData(data))
  if (!types) throw new StepFailure('the package has no types')
  const found = problems.filter(({ resolutionKind }) => !RESOLUTIONS_IGNORED.has(resolutionKind))
  fail(found.map((problem) => JSON.stringify(problem)))
}

/** Every relative link of a packed document leads to a packed file. */
function checkLinks(files) {
  const documents = files.filter((path) => path.endsWith('.md'))
  const isPacked = (path) => files.some((file) => file === path || file.startsWith(`${path}/`))
  const broken = documents.flatMap((path) => {
    const text = readFileSync(join(ROOT, path), 'utf8')
    const targets = [...text.matchAll(/\]\(([^)#:\s]+)(?:#[^)]*)?\)/g)].map(([, target]) => target)
    return targets
      .filter((target) => !isPacked(normalize(join(path, '..', target)).replace(/\/$/, '')))
      .map((target) => `${path}: ${target} is not in the tarball`)
  })
  fail(broken)
}

async function runProject({ type, packages, files, commands, pinsOldest = false }, { execute, source, cwd }) {
  mkdirSync(cwd)
  // Without the optional ones, as most users install it.
  const peers = Object.entries(MANIFEST.peerDependencies)
    .filter(([name]) => MANIFEST.peerDependenciesMeta[name]?.optional !== true)
    .map(([name, range]) => `${name}@${pinsOldest ? range.replace('^', '') : range}`)
  write(cwd, { 'package.json': JSON.stringify({ private: true, type }), ...files })
  const install = ['install', '--no-audit', '--no-fund', '--prefer-offline', '--silent']
  if (pinsOldest) install.push('--save-exact')
  await execute('npm', [...install, source, ...peers, ...packages], { cwd })
  for (const [command, ...args] of commands) {
    const program = command === 'node' ? process.execPath : join('node_modules', '.bin', command)
    const out = await execute(program, args, { cwd, timeoutMs: 120_000 })
    const isRun = command === 'node' || command === 'vitest'
    if (isRun && !out.includes('delivered')) throw new StepFailure(`no "delivered" in:\n${out}`)
  }
  const installed = readdirSync(join(cwd, 'node_modules', MANIFEST.name))
  if (!installed.includes('README.md')) throw new StepFailure('README.md is not installed')
}

function write(cwd, files) {
  for (const [name, text] of Object.entries(files)) writeFileSync(join(cwd, name), text)
}

function fail(problems) {
  if (problems.length > 0) throw new StepFailure(problems.join('\n'))
}

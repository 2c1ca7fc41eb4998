/** Runs an example: `npm run example hello`. Compiles changed examples first. */
import { cpSync, existsSync, readFileSync, readdirSync, rmSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { spawnSync } from 'node:child_process'

const HERE = new URL('./', import.meta.url)
const BUILT = new URL('.built/', HERE)
const path = (url) => fileURLToPath(url)

/** A program is a folder with a `main.ts`. */
const mainOf = (name) => new URL(`${name}/main.ts`, HERE)

function examples() {
  return readdirSync(HERE).filter((name) => existsSync(mainOf(name)))
}

/** The first line of a program is a comment with a title, a colon and a summary. */
function summaryOf(name) {
  const [firstLine] = readFileSync(mainOf(name), 'utf8').split('\n')
  return firstLine.replace(/^\/\*\* [^:]*: | \*\/$/g, '')
}

function usage() {
  const lines = examples().map((name) => `  ${name.padEnd(20)}${summaryOf(name)}`)
  return ['Usage: npm run example <name>', '', ...lines].join('\n')
}

/** Runs node with these arguments, and returns its exit code. */
function run(...args) {
  return spawnSync(process.execPath, args, { stdio: 'inherit' }).status ?? 1
}

/** Compiles the examples, and returns an exit code. */
function build() {
  const tsc = path(new URL('../node_modules/typescript/bin/tsc', HERE))
  // Remove any package.json there, so that `rx-cluster` resolves to the package above it.
  rmSync(new URL('package.json', BUILT), { force: true })
  const isBuilt = existsSync(new URL('../dist/index.js', HERE))
  if (!isBuilt && run(path(new URL('../tools/build/run.js', HERE))) !== 0) return 1
  cpSync(new URL('board/page.html', HERE), new URL('examples/board/page.html', BUILT))
  return run(tsc, '-p', path(new URL('tsconfig.json', HERE)))
}

const [name = '--help', ...args] = process.argv.slice(2)
if (name === '--help' || name === '-h') {
  console.log(usage())
} else if (!examples().includes(name)) {
  console.error(`There is no example ${JSON.stringify(name)}.\n\n${usage()}`)
  process.exitCode = 2
} else {
  const program = path(new URL(`examples/${name}/main.js`, BUILT))
  const buildCode = build()
  process.exitCode = buildCode === 0 ? run(program, ...args) : buildCode
}

// @ts-check
/** The end of `.ci/run`: `summary.js FOLDER STAGE…` prints the costliest test files, what was skipped, the times and the counts. */
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { FULL_ONLY } from './full-only.js'

/**
 * @typedef {object} Results as tools/checks/steps.js and test/support/results-reporter.ts write them
 * @property {number} passed
 * @property {number} failed
 * @property {{ title: string, skipped?: string }[]} [steps]
 * @property {string} [rerun] a command that runs only what has failed
 * @property {{ path: string, seconds: number }[]} [files] the CPU time of each test file
 */

const COSTLIEST_FILES = 20

const [folder = '', ...names] = process.argv.slice(2)
/** @param {string} name */
const read = (name) => (existsSync(join(folder, name)) ? readFileSync(join(folder, name), 'utf8').trim() : '')

/** @param {string} name @returns {Results} */
function resultsOf(name) {
  try {
    return JSON.parse(read(`${name}.json`))
  } catch {
    // The stage has ended without results, which `stageOf` counts as a failure.
    return { passed: 0, failed: 0 }
  }
}

/** @param {string} name */
function stageOf(name) {
  const [status, command] = read(`${name}.end`).split('\n')
  // Bash writes the decimal sign of the locale, and first names a signal that has ended the stage.
  const times = read(`${name}.time`).replaceAll(',', '.').split(/\s/).slice(-3)
  const [user = 0, system = 0, seconds = 0] = times.map(Number)
  const { passed, failed, steps = [], files = [], rerun = command } = resultsOf(name)
  // A lint error or a file that cannot be loaded fails no test, and neither does a stage that ran none.
  const isBroken = status !== '0' || (!['install', 'lint', 'types'].includes(name) && passed + steps.length === 0)
  return { name, passed, failed: Math.max(failed, Number(isBroken)), cpu: user + system, seconds, steps, files, rerun }
}

const stages = names.map(stageOf)
/** @param {'passed' | 'failed' | 'cpu' | 'seconds'} field */
const sum = (field) => stages.reduce((all, stage) => all + stage[field], 0)
/** @param {string} name @param {(string | number)[]} cells */
const printRow = (name, cells) => console.log(name.padEnd(8) + cells.map((cell) => `${cell}`.padStart(9)).join(''))
const FIELDS = /** @type {const} */ (['passed', 'failed', 'cpu', 'seconds'])

/** @type {Map<string, number>} The seconds of each test file. One with slow cases runs in two stages. */
const costs = new Map()
for (const { path, seconds } of stages.flatMap(({ files }) => files)) costs.set(path, (costs.get(path) ?? 0) + seconds)
const costliest = [...costs].toSorted(([, a], [, b]) => b - a).slice(0, COSTLIEST_FILES)

if (costliest.length > 0) console.log('\nThe costliest test files, in CPU seconds:')
for (const [path, seconds] of costliest) console.log(`${seconds.toFixed(1).padStart(8)}  ${path}`)
console.log()
for (const { title, skipped } of stages.flatMap(({ steps }) => steps)) {
  if (skipped !== undefined) console.log(`Skipped ${title}: ${skipped}`)
}
printRow('stage', ['passed', 'failed', 'CPU s', 'wall s'])
for (const stage of stages) printRow(stage.name, FIELDS.map((field) => Math.round(stage[field])))
printRow('all', FIELDS.map((field) => Math.round(sum(field))))
if (process.env['TEST_SCOPE'] === 'gate') {
  console.log(`The gate has left out the ${FULL_ONLY.length} slow files in .ci/full-only.js, all rolling upgrades but one,`)
  console.log('and the examples and samples of the previous release. To include them: .ci/run --full')
  console.log('The tests of the tools, and the other checks, are in: npm run check:release')
}
for (const { failed, rerun } of stages) if (failed > 0) console.log(`To run what has failed again: ${rerun}`)
console.log(`${sum('passed')} passed, ${sum('failed')} failed`)
process.exitCode = sum('failed') === 0 ? 0 : 1

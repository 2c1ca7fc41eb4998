// @ts-check
/** `npm run check:release`: all tests, the linter, the type check, the search of applications, and the `check:*` commands. */
import { spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { readOptions } from '../harness/options.js'
import { EXIT_SKIPPED } from './steps.js'

const { scripts } = JSON.parse(readFileSync('package.json', 'utf8'))
/** `check:behaviour` needs a second checkout, which only its caller can name. */
const LEFT_OUT = new Set(['check:release', 'check:behaviour'])
const checks = Object.keys(scripts)
  .filter((name) => /^(lint|typecheck|applications|check:.*)$/.test(name))
  .filter((name) => !LEFT_OUT.has(name))
/** @type {Record<string, string>} `test:full` has run the tests on this major of Node.js. */
const FLAGS = { 'check:nodes': ` -- --tested ${parseInt(process.versions.node)}` }
/** @type {string[]} The parts of `test:full` are steps of their own, so that one failure hides no other. */
const COMMANDS = [...scripts['test:full'].split(' && '), ...checks.map((name) => `npm run -s ${name}${FLAGS[name] ?? ''}`)]

const USAGE = `Usage: npm run check:release

Runs these commands, and goes on after a failure. They need the package registry and the git
history. A check that needs more, such as Wine or root, is reported as skipped without it.

${COMMANDS.map((command) => `  ${command}`).join('\n')}

Exit code 1 when one of them fails.`

const { json } = readOptions(USAGE, {}).values
/** @type {string[]} */
const failed = []
/** @type {string[]} */
const skipped = []
const env = { ...process.env, TEST_SCOPE: 'full' }
for (const command of COMMANDS) {
  console.error(`\n$ ${command}`)
  const { status } = spawnSync(command, { shell: true, env, stdio: [0, json ? 2 : 1, 2] })
  if (status === EXIT_SKIPPED) skipped.push(command)
  else if (status !== 0) failed.push(command)
}
const passed = COMMANDS.length - failed.length - skipped.length
if (json) console.log(JSON.stringify({ check: 'check:release', passed, failed: failed.length, skipped, rerun: failed }))
else {
  console.log(`\ncheck:release: ${passed} passed, ${failed.length} failed${skipped.length > 0 ? `, ${skipped.length} skipped` : ''}`)
  for (const command of skipped) console.log(`Skipped: ${command}`)
  if (failed.length > 0) console.log(['To run the failed steps again:', ...failed].join('\n  '))
}
process.exitCode = failed.length === 0 ? 0 : 1

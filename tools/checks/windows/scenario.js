// @ts-check
/** Runs one scenario of `check:windows` in the current project, on Windows or on Linux. */
import { printedCommands, tlsNode } from './commands.js'
import { describePrograms } from './programs.js'
import { catchUp, kills, reopen, storeCommands } from './replicas.js'
import { paxosTutorial, quickStart, storeTutorial } from './tutorials.js'

/** @type {Record<string, () => Promise<void>>} */
const SCENARIOS = { quickStart, storeTutorial, paxosTutorial, printedCommands, tlsNode, catchUp, kills, reopen, storeCommands }
/** Several times what the longest takes on two busy cores. */
const TIMEOUT_MS = 840_000

function fail(/** @type {unknown} */ error) {
  console.error(`${describePrograms()}\n`, error)
  process.exit(1)
}

setTimeout(() => fail(`the scenario has not ended within ${TIMEOUT_MS / 1_000} s`), TIMEOUT_MS)
const scenario = SCENARIOS[`${process.argv[2]}`]
if (scenario === undefined) fail(`name one of ${Object.keys(SCENARIOS).join(', ')}`)
else scenario().then(() => process.exit(0), fail)

// @ts-check
/** `npm run check:behaviour`: runs the same simulations on two checkouts, and compares the results. */
import { resolve } from 'node:path'
import { readOptions, table } from '../harness/options.js'
import { Report, detailsOf } from './behaviour/report.js'
import { THIS_TREE, checkoutProblem } from './behaviour/scratch-copy.js'
import { Side } from './behaviour/side.js'
import { exitOnSignals } from './steps.js'

/** Short enough to run after each step of a refactoring. */
const MINUTES = 5
const PROGRESS_MS = 30_000
const EXIT_CODES = { equal: 0, different: 1, inconclusive: 2 }

/** `test/scenarios/behaviour/worker.js` draws a plan for each of these names. */
const SCENARIOS = {
  faults: 'the applications of `npm run applications` under faults, on the mesh',
  calm: 'its runs without a fault, on the mesh or on a bus',
  waits: 'its publishers that await whenPublished under faults, on the mesh or on a bus',
  store: 'a store with leases and locks under faults, on the mesh',
  mixed: 'whenPublished, maps and presence with createNode on a bus, beside busy peers',
}

const USAGE = `Usage: npm run -s check:behaviour -- --against DIR [options]

Runs the same seeded simulations on this tree and on the checkout in DIR, and compares what the
application sees. Each seed draws one run of each scenario:

${table(Object.entries(SCENARIOS))}

Both sides are built in temporary folders, with the scenarios and the packages of this tree. DIR
needs no build, and is only read.

For each kind of call, the report lists the first seeds that differ, and the difference in the first
of them. Differences in values come before those only in times. --json lists all seeds.

Exit code 1 if there is a difference. Otherwise, 2 if something could not be compared.`

const { values: options, refuse } = readOptions(USAGE, {
  against: { value: 'DIR', about: 'the other checkout' },
  frames: { default: false, about: 'also compare every frame, as after a refactoring' },
  from: { default: 1, about: 'the first seed' },
  seeds: { min: 1, about: 'stop after this many seeds' },
  minutes: {
    fraction: true,
    min: 0,
    about: `stop after this time (default ${MINUTES}, or none with --seeds)`,
  },
  only: { choices: Object.keys(SCENARIOS), about: 'one scenario' },
  show: { min: 1, value: 'seed', about: 'run one seed, and print its plans and differences' },
})
const { against, frames, from, seeds, minutes, only, show, json } = options

if (!against) refuse('Name the other checkout with --against DIR.')
// npm runs a script in the folder of the package, and tells it where the user was.
const otherTree = resolve(process.env['INIT_CWD'] ?? '.', against)
const problem = checkoutProblem(otherTree)
if (problem !== undefined) refuse(`${otherTree} is no checkout of rx-cluster: ${problem}.`)

/** Yields the seeds until their number or the time is used up. The first seed runs in any case. */
function* seedsToRun() {
  const secondsMax = 60 * (minutes ?? (seeds === undefined ? MINUTES : Infinity))
  let progressMs = performance.now()
  for (let count = 1; ; count++) {
    yield from + count - 1
    if (count === seeds || process.uptime() >= secondsMax) return
    if (performance.now() - progressMs < PROGRESS_MS) continue
    progressMs = performance.now()
    console.error(`  ${count} seeds …`)
  }
}

/** Compares both trees, prints the report, and returns the exit code. */
async function compareTrees() {
  console.error(`Building this tree and ${otherTree} …`)
  const [ourSide, theirSide] = await Promise.all([Side.open(THIS_TREE), Side.open(otherTree)])
  const report = new Report()
  for (const seed of show === undefined ? seedsToRun() : [show]) {
    for (const scenario of only === undefined ? Object.keys(SCENARIOS) : [only]) {
      const request = { scenario, seed, withFrames: frames }
      const [ours, theirs] = await Promise.all([ourSide.run(request), theirSide.run(request)])
      report.add({ scenario, seed, ours, theirs })
      if (show !== undefined) console.log(detailsOf({ scenario, seed, ours, theirs }))
    }
  }
  const seconds = Math.round(process.uptime())
  const compared = frames ? 'calls and frames' : 'calls'
  console.log(`${report}\ncheck:behaviour: ${report.verdict} (${compared}, ${seconds} s)`)
  if (json) {
    const run = { check: 'check:behaviour', against: otherTree, frames, seconds }
    console.log(JSON.stringify({ ...run, ...report.toJSON() }))
  }
  return EXIT_CODES[report.verdict]
}

exitOnSignals()
const exitCode = await compareTrees().catch((/** @type {Error} */ { message }) => {
  console.error(`${message}\ncheck:behaviour: inconclusive`)
  if (json)
    console.log(JSON.stringify({ check: 'check:behaviour', verdict: 'inconclusive', message }))
  return EXIT_CODES.inconclusive
})
// The exit ends the workers. It waits for the output, because a pipe takes a long report in parts.
process.stdout.write('', () => process.exit(exitCode))

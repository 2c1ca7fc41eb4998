/**
 * `npm run faults`: every scenario, or the named one.
 *
 * A scenario is a folder whose `scenario.js` exports
 * - `about`: one line;
 * - `options`: `{ name: { default, about, min?, choices? } }`, integers unless there are choices;
 * - `variants`: the settings of a run of all scenarios;
 * - `absence()`, if it needs anything: returns why it cannot run here;
 * - `run(settings)`: returns the result that is printed as JSON, with `ok` and `problems`.
 */
import { endAll } from '../harness/program.js'
import { readOptions, settingsOf, table as columns } from '../harness/options.js'
import { limitTo } from './common/run-harness.js'
import { table } from './common/table.js'
import { useTls } from './common/transport.js'

/** In the order of the table. */
const NAMES = [
  'resets',
  'outage',
  'stall',
  'sigstop',
  'blocked',
  'garbage',
  'fuzz',
  'port-taken',
  'restarts',
  'sender-restarts',
  'receiver-lost',
  'rotation',
  'signals',
  'descriptors',
  'power-cut',
  'raft',
  'nats',
  'nats-clients',
  'hosts',
  'neighbours',
  'deploys',
  'week',
  'samples',
  'visible',
  'baseline',
]

/** They test CURVE keys, NATS or bare ZeroMQ, use no sockets, or choose their transport. */
const WITHOUT_TLS = ['fuzz', 'rotation', 'nats', 'nats-clients', 'hosts', 'deploys', 'week', 'samples', 'visible', 'baseline']
/** No scenario has a higher one. */
const LAST_PID = 20

for (const [signal, code] of Object.entries({ SIGINT: 130, SIGTERM: 143, SIGHUP: 129 })) {
  process.once(signal, () => void endAll().then(() => process.exit(code)))
}

const scenarios = new Map()
for (const name of NAMES) scenarios.set(name, await import(`./${name}/scenario.js`))

const first = process.argv[2]
// It takes several names, and has a table of its own.
if (first === 'attacks') {
  const { runAttacks } = await import('./attacks/run.js')
  process.exit(await runAttacks(process.argv.slice(3)))
}
const named = scenarios.get(first)
const usage = `Usage: npm run -s faults -- [scenario] [options]
       npm run -s faults -- attacks --help

Injects faults into real processes and checks what was delivered; without a scenario: all of them.
Exit code 1 when a check fails. With a scenario, --help also lists its options.

${columns([...scenarios].map(([name, { about }]) => [name, about]))}`
const options = {
  ...named?.options,
  limit: { min: 1, value: 'seconds', about: 'time limit of each run; in raft, of each step' },
  tls: { default: false, about: 'the nodes use mutual TLS instead of ZeroMQ' },
}
const { values, positionals, refuse: fail } = readOptions(usage, options, { allowPositionals: true })
if (positionals.length > 1) fail(`one scenario at a time, not ${positionals.join(' and ')}`)
if (positionals.length === 1 && named === undefined) fail(`unknown scenario "${positionals[0]}"`)

if (values.limit !== undefined) limitTo(values.limit)

if (values.tls) {
if (WITHOUT_TLS.includes(first)) fail(`${first} does not apply to TLS`)
for (const name of WITHOUT_TLS) scenarios.delete(name)
await useTls(LAST_PID)
}

for (const name of named === undefined ? scenarios.keys() : [first]) {
  const skipped = scenarios.get(name).absence?.()
  if (skipped === undefined) continue
  console.error(`${name} is skipped: ${skipped}`)
  scenarios.delete(name)
  if (named === undefined) continue
  if (values.json) console.log(JSON.stringify({ scenario: name, ok: true, skipped }))
  process.exit(0)
}

const results = []
if (named !== undefined) results.push(await once(first, settingsOf(named.options, values)))
else
  for (const [name, one] of scenarios)
    for (const variant of one.variants) results.push(await once(name, settingsOf(one.options, variant)))

if (values.json)
  console.log(
    JSON.stringify(
      named === undefined ? { ok: results.every(({ ok }) => ok), results } : results[0],
    ),
  )
else console.log(table(results).join('\n'))
process.exit(results.every(({ ok }) => ok) ? 0 : 1)

/** Runs a scenario once. A run that throws has a result, too. */
async function once(name, settings) {
  const words = Object.entries(settings).map(([key, value]) => `--${key} ${value}`)
  console.error(`${name} ${words.join(' ')}`)
  try {
    const { problems = [], ...result } = await scenarios.get(name).run(settings)
    for (const problem of problems) console.error(`  ${problem}`)
    return { scenario: name, ...settings, ...result, ...(result.ok ? {} : { problems }) }
  } catch (error) {
    console.error(error.stack)
    return { scenario: name, ...settings, ok: false, problems: [error.message] }
  }
}

/**
 * `npm run bench`: every benchmark, or the named one.
 *
 * A benchmark is a file in the folder of its subject that exports
 * - `about`: one line;
 * - `options`: `{ name: { default, about, min? } }`: integers, flags whose default is
 *   `false`, or texts whose default is `''`;
 * - `run(settings, log)`: returns the result that is printed as JSON;
 * - `lines(result)`: draws the result;
 * - `figures`, and `rigs(settings)` or `measure(settings, log)`, where builds can be compared: see `against.js`;
 * - `onlyByName`: true where it does not belong to a run of all of them.
 */
import { compareBuilds, comparisonLines } from './runner/against.js'
import { cpus } from 'node:os'
import { basename } from 'node:path'
import { readOptions, settingsOf, table } from '../harness/options.js'

/** In the order of the table. */
const NAMES = [
  'messaging/throughput',
  'messaging/latency',
  'messaging/pipelined',
  'messaging/large',
  'messaging/broadcast',
  'messaging/flap',
  'deployed/deployed',
  'streams/streams',
  'streams/nestjs',
  'streams/socket-io',
  'relay/relay',
  'overload/overload',
  'overload/shedding',
  'busy/busy',
  'dashboard/dashboard',
  'resources/start',
  'resources/first-order',
  'resources/scale',
  'instances/instances',
  'resources/memory',
  'resources/paused',
  'resources/idle',
  'resources/churn',
  'resources/peers',
  'resources/replicas',
  'ageing/ageing',
  'codec/codec',
  'codec/decode',
  'raft/raft',
  'store/store',
  'store/growth',
  'store/held',
  'store/store-memory',
  'store/backup',
  'sale/sale',
  'simulation/simulate',
  'simulation/explore',
  'simulation/planted',
  'resources/plot',
  'runner/compare',
]

// Exiting ends the child processes, and removes the temporary folders.
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => process.exit(1))

const benchmarks = new Map()
for (const path of NAMES) benchmarks.set(basename(path), await import(`./${path}.js`))

const first = process.argv[2]
const named = benchmarks.get(first)
const usage = `Usage: npm run -s bench -- [name] [options]

Measures rx-cluster and other libraries alternately in one run; without a name: all benchmarks.
With a name, --help also lists its options.

${table([...benchmarks].map(([name, { about }]) => [name, about]))}`
const options = {
  ...named?.options,
  against: { value: 'directory', about: 'compare with the build of another tree; exit code 1 when worse' },
  alternations: { default: 7, about: 'rounds with fresh processes of both builds, with --against' },
  slices: { default: 20, about: 'slices of 100 ms for each build, rate and round, with --against' },
  figure: { default: '', about: 'compare only the figures with this text in their name' },
}
const { values, positionals, refuse: fail } = readOptions(usage, options, { allowPositionals: true })
const { alternations, slices, figure } = values
const settings = settingsOf(named?.options ?? {}, values)
if (positionals.length > 1) fail(`one benchmark at a time, not ${positionals.join(' and ')}`)
if (positionals.length === 1 && named === undefined) fail(`unknown benchmark "${positionals[0]}"`)

const machine = `${cpus().length} × ${cpus()[0].model}, Node ${process.version}`
const log = (line) => console.error(line)

if (values.against === undefined) await runAll()
else await compare()

async function runAll() {
  const results = []
  const chosen =
    named === undefined
      ? [...benchmarks].filter(([, { onlyByName }]) => onlyByName !== true)
      : [[first, named]]
  for (const [name, benchmark] of chosen) {
    const result = await benchmark.run(settingsOf(benchmark.options, settings), log)
    results.push(result)
    if (!values.json) {
      console.log(`\n${name}: ${benchmark.about}\n${benchmark.lines(result).join('\n')}`)
    }
  }
  finish(named === undefined ? { results } : results[0])
}

async function compare() {
  if (named === undefined) fail('--against needs the name of a benchmark')
  if (named.figures === undefined) {
    const able = [...benchmarks].filter(([, { figures }]) => figures !== undefined)
    fail(`${first} cannot compare builds; these can: ${able.map(([name]) => name).join(', ')}`)
  }
  let result
  try {
    result = await compareBuilds(named, settings, { directory: values.against, alternations, slices, figure, log })
  } catch (error) {
    console.error(error.message)
    process.exit(1)
  }
  if (!values.json) console.log(`\n${first}: ${named.about}\n${comparisonLines(result).join('\n')}`)
  if (result.figures.some(({ verdict }) => verdict === 'WORSE')) process.exitCode = 1
  finish({ name: first, ...settings, ...result })
}

function finish(result) {
  if (values.json) console.log(JSON.stringify({ ...result, machine }))
  else console.log(`\n${machine}`)
}

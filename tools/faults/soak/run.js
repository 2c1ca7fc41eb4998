/** `npm run soak`: a cluster under load and random faults, and an account of every envelope. */
import { drawCurves } from './curves.js'
import { endAll } from '../../harness/program.js'
import { readOptions } from '../../harness/options.js'
import { runSoak } from './run-soak.js'
import { writeFile } from 'node:fs/promises'
import { useTls } from '../common/transport.js'

const OPTIONS = {
  minutes: { default: 1, fraction: true, value: 'number', about: 'how long the load lasts' },
  seed: { default: 1, about: 'decides the faults, and the sizes of the messages' },
  processes: { default: 8, min: 2, about: 'nodes, each in a process of its own' },
  rate: { default: 20_000, about: 'messages per second of all processes, of 64 B to 64 KiB' },
  every: { default: 3, fraction: true, value: 'seconds', about: 'time between two faults' },
  'no-hardened': { default: false, about: 'the nodes are not hardened, as those that bind to loopback' },
  tls: { default: false, about: 'the nodes use mutual TLS instead of ZeroMQ with keys' },
  svg: { value: 'file', about: 'writes the memory, the event loops and the faults as a picture' },
}
const USAGE = `Usage: npm run -s soak -- [options]

Runs nodes with keys in processes of their own, injects a fault every few seconds, and accounts for
every envelope by the journals of both ends. Exit code 1 when one is lost, duplicated, reordered or
has a false outcome. SIGINT ends the load and prints the result so far; a second one ends all.`

process.exitCode = await run(readOptions(USAGE, OPTIONS).values)
// Timers of a run that has failed may be left.
process.exit()

async function run({ seed, processes, rate, minutes, every, json, svg, tls, ...flags }) {
  const settings = { seed, processes, rate, minutes, everyMs: 1_000 * every, hardened: !flags['no-hardened'] }
  if (tls) await useTls(settings.processes)
  const interruption = interruptible()
  const log = json ? console.error : console.log
  const result = await runSoak(settings, interruption.signal, log)
  const { problems, samples: _, faults, ...totals } = result
  if (svg !== undefined) await writeFile(svg, await drawCurves(result))
  for (const problem of problems) console.error(problem)
  console.log(JSON.stringify({ ...totals, faults: countKinds(faults) }))
  const { lost, duplicated, reordered, unaccounted } = totals
  if (lost + duplicated + reordered + unaccounted > 0) return 1
  return interruption.signal.aborted ? interruption.signal.reason : 0
}

function countKinds(faults) {
  const counts = {}
  for (const { kind } of faults) counts[kind] = (counts[kind] ?? 0) + 1
  return counts
}

/** @returns the controller of a signal that aborts, with the exit code, when the run is to end */
function interruptible() {
  const controller = new AbortController()
  for (const [signal, code] of Object.entries({ SIGINT: 130, SIGTERM: 143, SIGHUP: 129 }))
    process.on(signal, () => {
      if (controller.signal.aborted) void endAll().then(() => process.exit(code))
      else controller.abort(code)
    })
  return controller
}

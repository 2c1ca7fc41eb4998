/** The table of `growth --faults`: how the CPU time of a fault grows with the things that it meets. */
import { execFile } from 'node:child_process'
import { promisify } from 'node:util'

const COSTS = new URL('costs.js', import.meta.url)
const COUNTS = [500, 5_000]
/** Compiles the code, which would otherwise be most of the small size's time. */
const WARM_UP_COUNT = 500
/** Twice what linear work takes. */
const RATIO_MAX = 20
/** Peers notice a longer block. */
const TASK_MS_MAX = 1_000

/** @typedef {{ kind: string, event: string, smallMs: number, largeMs: number, longestMs: number }} Row */

/** @type {(settings: { kind: string, build: string }, log: (line: string) => void) => Promise<Row[]>} */
export async function measureFaults({ kind: only, build }, log) {
  const all = Object.keys((await import('./things.js')).KINDS)
  if (only !== '' && !all.includes(only))
    throw new Error(`with --faults, --kind takes ${all.join(', ')}`)
  const env = build === '' ? process.env : { ...process.env, RX_CLUSTER_BENCH_BUILD: build }
  const rows = []
  for (const kind of only === '' ? all : [only]) {
    log(`${COUNTS.join(' and ')} ${kind}`)
    const program = `
      import { costsOf } from ${JSON.stringify(COSTS)}
      const costs = []
      for (const count of ${JSON.stringify([WARM_UP_COUNT, ...COUNTS])})
        costs.push(await costsOf({ kind: ${JSON.stringify(kind)}, count }))
      process.stdout.write(JSON.stringify(costs), () => process.exit())`
    const flags = ['--input-type=module', '--eval', program]
    const { stdout } = await promisify(execFile)(process.execPath, flags, { env })
    const [, small, large] = JSON.parse(stdout)
    for (const [event, { total, longest }] of Object.entries(large))
      rows.push({ kind, event, smallMs: small[event].total, largeMs: total, longestMs: longest })
  }
  return rows
}

/** @type {(rows: Row[]) => string[]} */
export function linesOfFaults(rows) {
  /** @type {(name: string, cells: string[]) => string} */
  const line = (name, cells) => name.padEnd(28) + cells.map((cell) => cell.padStart(14)).join('')
  return [
    line('CPU ms', [...COUNTS.map(String), 'ratio', 'longest task']),
    ...rows.map(({ kind, event, smallMs, largeMs, longestMs }) => {
      const figures = [smallMs, largeMs, largeMs / smallMs, longestMs].map((one) => one.toFixed(0))
      const isCostly = largeMs > RATIO_MAX * smallMs || longestMs > TASK_MS_MAX
      return line(`${kind}, ${event}`, figures) + (isCostly ? ' *' : '')
    }),
    `* a ratio above ${RATIO_MAX}, or a task of over ${TASK_MS_MAX} ms, which a real node may cut into time slices`,
  ]
}

/** How the CPU time of a store's operations grows with what it holds. */
import { execFile } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { linesOfFaults, measureFaults } from '../recovery/table.js'

export const about =
  'CPU time of a store against its keys, leases, watchers, waiters, groups and writes; or of faults'
export const onlyByName = true
export const options = {
  kind: { default: '', about: 'keys, leases, watchers, waiters, groups or writes (default all)' },
  factor: { default: 100, about: 'how many times larger the large size is' },
  local: { default: false, about: 'call the replica instead of a client' },
  faults: { default: false, about: 'instead, simulate faults beside 500 and 5,000 maps, streams, leases and more' },
  build: { default: '', about: 'measure the build of another tree' },
}

/** @type {Record<string, number>} */
const SMALL = { keys: 10_000, leases: 100, watchers: 100, waiters: 100, groups: 1, writes: 2_000 }
const WORKER = fileURLToPath(new URL('growth-worker.js', import.meta.url))
const ROOT = fileURLToPath(new URL('../../..', import.meta.url))

/** @typedef {{ kind: string, counts: number[], figures: Record<string, number>[] }} Row */

/**
 * @param {{ kind: string, factor: number, local: boolean, faults: boolean, build: string }} settings
 * @param {(line: string) => void} log
 */
export async function run({ kind: only, factor, local, faults, build }, log) {
  if (faults) return { name: 'growth', faults, rows: await measureFaults({ kind: only, build }, log) }
  const kinds = Object.entries(SMALL).filter(([kind]) => only === '' || kind === only)
  if (kinds.length === 0) throw new Error(`--kind takes ${Object.keys(SMALL).join(', ')}`)
  /** @type {Row[]} */
  const rows = []
  for (const [kind, small] of kinds) {
    const counts = [small, small * factor]
    const figures = []
    for (const count of counts) {
      log(`${count} ${kind}`)
      const task = JSON.stringify({ kind, count, local, root: build || ROOT })
      const { stdout } = await promisify(execFile)(process.execPath, ['--expose-gc', WORKER, task])
      figures.push(JSON.parse(stdout))
    }
    rows.push({ kind, counts, figures })
  }
  return { name: 'growth', local, rows }
}

/** @param {{ rows: Row[], faults?: boolean }} result */
export function lines({ rows, faults }) {
  if (faults) return linesOfFaults(rows)
  /** @type {(name: string, cells: (number | string)[]) => string} */
  const line = (name, cells) =>
    name.padEnd(28) + cells.map((cell) => cell.toLocaleString('en').padStart(12)).join('')
  return rows.flatMap(({ kind, counts, figures: [small = {}, large = {}] }) => [
    line(kind, [...counts, 'ratio']),
    ...Object.entries(small).map(([name, few]) => {
      const many = large[name] ?? NaN
      return line(`  ${name}`, [few, many, few > 0 ? (many / few).toFixed(2) : ''])
    }),
  ])
}

// @ts-check
/** What an operation costs once every limit on its path has been passed twice. */
import { fileURLToPath } from 'node:url'
import { natsAbsence } from '../../harness/nats.js'
import { WorkerPool } from '../runner/worker-pool.js'

const WORKER = fileURLToPath(new URL('worker.js', import.meta.url))

/** Two runs of one path differ by up to a fifth on a shared machine. */
const RATIO_MAX = 1.25
/** Compiled code and the slack of tables move the heap by about this much. */
const GROWTH_BYTES_MAX = 1_500_000

/**
 * @typedef {object} Row
 * @property {string} path
 * @property {number} operations
 * @property {number} freshMicros CPU time per operation
 * @property {number} agedMicros
 * @property {number} heldBytes growth of heap and buffers in the first half of the ageing
 * @property {number} growthBytes growth in the second half, when all limits have been reached
 */

export const about = 'CPU time and memory of each path, when fresh and after its limits have been passed twice'

export const onlyByName = true

export const options = {
  only: { default: '', about: 'run only the paths with this text in their name' },
  percent: { default: 100, min: 1, about: 'share of the operations to run; under 100, limits are not reached' },
}

/** @param {{ only: string, percent: number }} settings @param {(line: string) => void} log */
export async function run({ only, percent }, log) {
  const { PATHS } = await import('./paths.js')
  const chosen = Object.keys(PATHS).filter((path) => path.includes(only))
  if (chosen.length === 0) throw new Error(`no path has "${only}" in its name: ${Object.keys(PATHS).join('; ')}`)
  /** @type {Row[]} */
  const rows = []
  for (const path of chosen) {
    const absence = path.includes('NATS') ? natsAbsence() : undefined
    if (absence !== undefined) {
      log(`${path}: skipped, because ${absence}`)
      continue
    }
    const pool = new WorkerPool()
    try {
      const worker = pool.start(WORKER, { execArgv: ['--expose-gc', '--no-warnings'] })
      const row = { path, ...(await worker.call('measure', { path, share: percent / 100 })) }
      await worker.call('cleanUp')
      rows.push(row)
      log(lineOf(row))
    } finally {
      pool.terminate()
    }
  }
  return { name: 'ageing', rows }
}

/** @param {{ rows: Row[] }} result */
export function lines({ rows }) {
  return [cells('path', 'ops', 'fresh µs', 'aged µs', 'ratio', 'held MB', 'growth MB'), ...rows.map(lineOf)]
}

/** @param {Row} row */
function lineOf({ path, operations, freshMicros, agedMicros, heldBytes, growthBytes }) {
  const ratio = agedMicros / freshMicros
  const micros = [freshMicros, agedMicros].map((time) => time.toFixed(0))
  const megabytes = [heldBytes, growthBytes].map((bytes) => (bytes / 1e6).toFixed(1))
  const marks = [ratio > RATIO_MAX ? '  slower' : '', growthBytes > GROWTH_BYTES_MAX ? '  grows' : '']
  return cells(path, `${operations}`, ...micros, ratio.toFixed(2), ...megabytes) + marks.join('')
}

/** @param {string} name @param {string[]} figures */
function cells(name, ...figures) {
  return `  ${name.padEnd(38)}${figures.map((figure) => figure.padStart(10)).join('')}`
}

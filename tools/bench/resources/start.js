/** What a new process pays before it can use the library. */
import { execFile } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { median } from '../runner/contest.js'

const WORKER = fileURLToPath(new URL('start-worker.js', import.meta.url))
const LABELS = {
  importCpuMs: 'importing rx-cluster, after RxJS',
  firstNodeCpuMs: 'that, and the first node on tcp://',
}

export const about = 'a new process: the CPU time to import the library, and to create a node'

export const options = {
  runs: { default: 5, about: 'processes that are measured' },
}

export const figures = { importCpuMs: 'lower', firstNodeCpuMs: 'lower' }

/**
 * @param {{ runs: number }} settings
 * @returns {Promise<Record<string, number>>} the median of each figure
 */
export async function measure({ runs }) {
  const all = []
  for (let index = 0; index < runs; index++) {
    all.push(JSON.parse((await promisify(execFile)(process.execPath, [WORKER])).stdout))
  }
  return Object.fromEntries(
    Object.keys(figures).map((name) => [name, Math.round(median(all.map((one) => one[name])))]),
  )
}

/** @param {{ runs: number }} settings */
export async function run(settings) {
  return { name: 'start', ...settings, ...(await measure(settings)) }
}

/** @param {Record<string, number>} result */
export function lines(result) {
  return Object.entries(LABELS).map(([name, label]) => `  ${label}: ${result[name]} ms of CPU`)
}

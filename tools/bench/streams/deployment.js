/** What the benchmarks of NestJS and Socket.IO share, so that they measure what a deployment gets. */
import { randomBytes } from 'node:crypto'
import { existsSync, readFileSync, readdirSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { freePorts } from '../../harness/ports.js'
import { alternate, median, table } from '../runner/contest.js'
import { nowMs } from '../runner/worker-pool.js'

/** A moderate load, at which no two calls share a frame. */
export const PER_SECOND = 200
/** A rate is steady once this many runs in a row have not beaten the best one by `GAIN`. */
const STEADY_RUNS = 3
const GAIN = 1.03

export const OPTIONS = {
  runs: { default: 5, about: 'runs of each contender, once its rate is steady' },
  tls: { default: false, about: 'rx-cluster over TLS instead of hardened ZeroMQ; the others stay unencrypted' },
}

/**
 * Returns the config and the options of `createNode` for nodes with a cluster secret.
 *
 * @type {(count: number, isTls: boolean) => Promise<{ config: object, options: object }>}
 */
export async function clusterOf(count, isTls) {
  const ports = await freePorts(count)
  const peers = ports.map((port, pid) => ({ pid, endpoint: `${isTls ? 'tls' : 'tcp'}://127.0.0.1:${port}` }))
  const clusterSecret = `rxcs1_${randomBytes(32).toString('base64url')}`
  return { config: { peers }, options: { clusterSecret, ...(!isTls && { hardened: true }) } }
}

/** Runs `work` at the moderate rate. @type {(count: number, work: () => unknown) => Promise<void>} */
export async function paced(count, work) {
  const startMs = nowMs()
  for (let index = 0; index < count; index++) {
    await sleep(Math.max(0, startMs + (1_000 * index) / PER_SECOND - nowMs()))
    await work()
  }
}

/**
 * Measures one case for each contender.
 *
 * @param {Record<string, { pids: number[] }>} ends by contender; `pids` has its processes and its broker
 * @param {(ends: any, isWarmUp: boolean) => Promise<number>} load returns the number of its operations
 * @param {{ title: string, runs: number, log: Function }} settings
 * @returns {Promise<{ rates: Record<string, number>, cpuUs: Record<string, number> }>} the medians
 */
export async function contest(ends, load, { title, runs, log }) {
  const names = Object.keys(ends)
  const measure = async (/** @type {string} */ name, isWarmUp = false) => {
    const [startUs, startMs] = [cpuUsOf(ends[name].pids), nowMs()]
    const count = await load(ends[name], isWarmUp)
    return { rate: (1_000 * count) / (nowMs() - startMs), cpuUs: (cpuUsOf(ends[name].pids) - startUs) / count }
  }
  for (const name of names) {
    for (let best = 0, steady = 0; steady < STEADY_RUNS; ) {
      const { rate } = await measure(name, true)
      steady = rate > GAIN * best ? 0 : steady + 1
      best = Math.max(best, rate)
    }
  }
  const draw = ({ rate, cpuUs }) => `${title} ${Math.round(rate)}/s, ${cpuUs.toFixed(1)} µs`
  const { reached } = await alternate(names, { runs, measure, draw, log })
  const mediansOf = (/** @type {string} */ key, /** @type {number} */ digits) =>
    Object.fromEntries(names.map((name) => [name, Number(median(reached[name].map((one) => one[key])).toFixed(digits))]))
  return { rates: mediansOf('rate', 0), cpuUs: mediansOf('cpuUs', 1) }
}

/** @type {(titles: Record<string, string>, result: Record<string, any>) => string[]} */
export function linesOf(titles, { cases, absent }) {
  const tableOf = (/** @type {string} */ key) => {
    const rows = Object.entries(cases).map(([title, one]) => [title, Object.keys(titles).map((name) => one[key][name] || '-')])
    return table(Object.values(titles), Object.fromEntries(rows), {})
  }
  return [
    '  Operations per second',
    ...tableOf('rates'),
    '',
    '  CPU time of all processes and the broker, in µs per operation',
    ...tableOf('cpuUs'),
    ...Object.entries(absent).map(([name, reason]) => `  ${titles[name]} is absent, ${reason}`),
  ]
}

/** Sums all threads. A broker cannot be asked, so this is NaN without Linux. @type {(pids: number[]) => number} */
export function cpuUsOf(pids) {
  if (!existsSync('/proc/self/schedstat')) return NaN
  const files = pids.flatMap((pid) => readdirSync(`/proc/${pid}/task`).map((thread) => `/proc/${pid}/task/${thread}/schedstat`))
  return files.reduce((sum, file) => sum + Number.parseInt(readFileSync(file, 'utf8'), 10), 0) / 1_000
}

// @ts-check
/** A provider gets more calls than it can serve. How many does it still answer in time? */
import { readFileSync, writeFileSync } from 'node:fs'
import { freePorts } from '../../harness/ports.js'
import { absence } from '../runner/contenders.js'
import { table } from '../runner/contest.js'
import { WorkerPool } from '../runner/worker-pool.js'
import { drawOverload } from './overload-chart.js'

/**
 * @typedef {{ title: string, workMs: number, concurrency?: number, hasGateway?: boolean }} Limit
 * @typedef {{ perSecond: number, p99Ms: number | null, errors: Record<string, number> }} Figures
 * @typedef {Figures & { limit: string, contender: string, load: number, capacity: number }} Point
 * @typedef {{ seconds: number, timeoutMs: number, points: Point[], absent: Record<string, string> }} Data
 */

const WORKER = new URL('./overload-worker.js', import.meta.url)
const DATA = new URL('../../../docs/appendix/overload.json', import.meta.url)
const PICTURE = new URL('../../../docs/appendix/overload.svg', import.meta.url)

const CONTENDERS = ['rx-cluster', 'grpc', 'nest']
/** Multiples of the capacity. */
const LOADS = '0.5,1.2,2,5,10'
/** @type {Limit[]} Without `concurrency`, the work is synchronous. */
const LIMITS = [
  { title: '5 slots, 50 ms of waiting', workMs: 50, concurrency: 5 },
  { title: 'one thread, 10 ms of computing', workMs: 10 },
  { title: '5 slots behind a gateway', workMs: 50, concurrency: 5, hasGateway: true },
]
const TIMEOUT_MS = 500

export const about = 'answers under overload, beside grpc-js with deadlines and NestJS over TCP'

export const options = {
  seconds: { default: 3, about: 'measured seconds of each load, after the queues have filled' },
  loads: { default: '', about: `multiples of the capacity (default: ${LOADS})` },
  // V8 compiles a path after thousands of calls, which would take a minute at the capacity.
  calls: { default: 6_000, about: 'calls without work before each load, to warm up' },
  plot: { default: false, about: 'write overload.svg and overload.json into docs/appendix' },
  redraw: { default: false, about: 'draw docs/appendix/overload.json without measuring' },
}

/** It takes about six minutes. */
export const onlyByName = true

/**
 * @param {{ seconds: number, loads: string, calls: number, plot: boolean, redraw: boolean }} settings
 * @param {(line: string) => void} log
 */
export async function run({ seconds, loads, calls, plot, redraw }, log) {
  const multiples = (loads || LOADS).split(',').map(Number)
  if (!multiples.every((load) => load > 0))
    throw new Error(`--loads: expected numbers such as ${LOADS}`)
  /** @type {Data} */
  const data = redraw
    ? JSON.parse(readFileSync(DATA, 'utf8'))
    : await measureAll(multiples, seconds, calls, log)
  if (plot || redraw) {
    writeFileSync(DATA, `${JSON.stringify(data, null, 2)}\n`)
    writeFileSync(PICTURE, await drawOverload(data))
  }
  return { name: 'overload', ...data }
}

/** @param {Data} data */
export function lines({ points, absent }) {
  const columns = [...new Set(points.map(({ load }) => `load ${load} ×`))]
  return LIMITS.flatMap((limit) => {
    /** @param {(point: Point) => string | number} cellOf */
    const rowsOf = (cellOf) =>
      Object.fromEntries(
        CONTENDERS.map((name) => [
          name,
          points.filter((one) => one.limit === limit.title && one.contender === name).map(cellOf),
        ]),
      )
    return [
      `  ${limit.title}: answers in time per second, of ${capacityOf(limit)} at most`,
      ...table(
        columns,
        rowsOf(({ perSecond }) => perSecond),
        absent,
      ),
      '  p99 of those answers, ms',
      ...table(
        columns,
        rowsOf(({ p99Ms }) => p99Ms ?? '-'),
        absent,
      ).slice(columns.length > 1 ? 1 : 0),
      '',
    ]
  })
}

/** @param {Limit} limit @returns calls per second */
function capacityOf({ workMs, concurrency = 1 }) {
  return (1_000 * concurrency) / workMs
}

/**
 * @param {number[]} loads @param {number} seconds @param {number} warmUpCalls
 * @param {(line: string) => void} log
 * @returns {Promise<Data>}
 */
async function measureAll(loads, seconds, warmUpCalls, log) {
  const reasons = CONTENDERS.map((name) => [name, absence(name)])
  const absent = Object.fromEntries(reasons.filter(([, reason]) => reason !== undefined))
  /** @type {Point[]} */
  const points = []
  for (const limit of LIMITS) {
    for (const load of loads) {
      for (const contender of CONTENDERS.filter((name) => !(name in absent))) {
        const figures = await measure(contender, limit, load, seconds, warmUpCalls)
        points.push({
          limit: limit.title,
          contender,
          load,
          capacity: capacityOf(limit),
          ...figures,
        })
        log(`  ${limit.title}, ${load} ×: ${contender} ${figures.perSecond}/s`)
      }
    }
  }
  return { seconds, timeoutMs: TIMEOUT_MS, points, absent }
}

/**
 * Each load has new processes: a provider without deadlines would still be working on the last one.
 *
 * @param {string} name @param {Limit} limit @param {number} load @param {number} seconds
 * @param {number} warmUpCalls
 * @returns {Promise<Figures>}
 */
async function measure(name, limit, load, seconds, warmUpCalls) {
  const pool = new WorkerPool()
  try {
    const ports = await freePorts(limit.hasGateway ? 3 : 2)
    const [provider, caller] = [pool.start(WORKER), pool.start(WORKER)]
    const setup = { name, ports, limit, timeoutMs: TIMEOUT_MS, warmUpCalls }
    await provider.call('provide', setup)
    if (limit.hasGateway) await pool.start(WORKER).call('relay', setup)
    await caller.call('connect', setup)
    // The excess takes this long to queue for a whole timeout.
    const warmUpMs = 1_000 + (load > 1 ? TIMEOUT_MS / (load - 1) : 0)
    return await caller.call('load', { perSecond: load * capacityOf(limit), warmUpMs, seconds })
  } finally {
    pool.terminate()
  }
}

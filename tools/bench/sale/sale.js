/** A burst of orders for one item, on real processes: the store beside etcd and Redis. */
import { fileURLToPath } from 'node:url'
import { startRedis } from '../../harness/redis.js'
import { alternate, median, table } from '../runner/contest.js'
import { nowMs } from '../runner/worker-pool.js'
import { SERVERS, clientView, withServers } from '../store/store-servers.js'

/**
 * @typedef {import('../runner/worker-pool.js').Worker} Worker
 * @typedef {Record<keyof typeof COLUMNS, number>} Sale
 * @typedef {{ cold: Sale, warm: Sale, steadyPerSecond: number }} Round
 * @typedef {{ runs: number, buyers: number, 'warm-up-calls': number, seconds: number,
 *   pending: number, tls: boolean, only: string }} Settings
 * @typedef {(line: string) => void} Log
 */

const INSTANCE = fileURLToPath(new URL('sale-instance.js', import.meta.url))
const INSTANCES = 4
/** The time within which all buyers arrive. */
const BURST_MS = 1_000
/** Lets every instance get its schedule before the first buyer arrives. */
const LEAD_MS = 200
/** Enough for queues and batches to be compiled, and few enough for a loop on etcd to keep up. */
const WARM_UP_PENDING = 4

/** By subject: starts its servers. */
const SUBJECTS = {
  updateOnce: SERVERS['rx-cluster'],
  update: SERVERS['rx-cluster'],
  etcd: SERVERS.etcd,
  redis: async (folder) => {
    const { port, close } = await startRedis({ folder })
    return { urls: [`redis://127.0.0.1:${port}`], stop: close }
  },
}
const NAMES = Object.keys(SUBJECTS)

/** The figures of a sale, and their headings. */
const COLUMNS = {
  served: 'served',
  timeouts: 'timeouts',
  errors: 'errors',
  tooMany: 'too many',
  lostLeases: 'lost leases',
  p50Ms: 'p50, ms',
  p99Ms: 'p99, ms',
}
const FIGURES = Object.keys(COLUMNS)

export const about =
  'buyers of one item within a second: updateOnce beside update, a loop on etcd and a script on Redis'

/** It needs both cores for itself. */
export const onlyByName = true

export const options = {
  runs: { default: 1, about: 'how often each subject is measured, in turns' },
  buyers: { default: 1_000, about: 'the buyers of each sale' },
  // The rate of the store levels off after 4,000 to 6,000 writes.
  'warm-up-calls': { default: 7_000, min: 0, about: 'orders between the cold and the warm sale' },
  seconds: { default: 5, about: 'how long the steady rate is measured' },
  pending: { default: 16, about: 'pending orders of each instance, for the steady rate' },
  tls: { default: false, about: 'mutual TLS for the store and etcd, but not for Redis' },
  only: { default: '', about: `measures only one of ${NAMES.join(', ')}` },
}

/** @type {(settings: Settings, log: Log) => Promise<object>} */
export async function run(settings, log) {
  const { runs, buyers, tls, only } = settings
  const names = NAMES.filter((name) => only === '' || name === only)
  if (names.length === 0) throw new Error(`--only takes one of ${NAMES.join(', ')}, not "${only}"`)
  const measure = (name) => measureRound(name, settings, log)
  const { reached, absent } = await alternate(names, { runs, measure, draw, log })
  const present = names.filter((name) => !(name in absent))
  const subjects = Object.fromEntries(present.map((name) => [name, medianRound(reached[name])]))
  return { name: 'sale', buyers, tls, subjects, rounds: reached, absent }
}

/** @type {(subject: string, settings: Settings, log: Log) => Promise<Round>} */
function measureRound(subject, settings, log) {
  const { buyers, seconds, pending, tls } = settings
  return withServers(
    SUBJECTS[subject],
    { tls, clientNodes: INSTANCES },
    async ({ server, pool }) => {
      const instances = Array.from({ length: INSTANCES }, () => pool.start(INSTANCE))
      await callEach(instances, 'open', (instance) => ({
        subject,
        server: clientView(server),
        instance,
      }))
      const cold = await measureSale(instances, 'cold', buyers, log)
      await orderOwnItems(instances, Math.ceil(settings['warm-up-calls'] / INSTANCES))
      const warm = await measureSale(instances, 'warm', buyers, log)
      const load = { key: 'steady', ms: seconds * 1_000, pending }
      const answers = await callEach(instances, 'orderFor', () => load)
      return { cold, warm, steadyPerSecond: Math.round(sum(answers) / seconds) }
    },
  )
}

/** @type {(instances: Worker[], key: string, buyers: number, log: Log) => Promise<Sale>} */
async function measureSale(instances, key, buyers, log) {
  const startMs = nowMs() + LEAD_MS
  const arrivalsMs = Array.from({ length: buyers }, (_, at) => startMs + (at * BURST_MS) / buyers)
  const shares = await callEach(instances, 'sell', (instance) => ({
    key,
    arrivalsMs: arrivalsMs.filter((_, at) => at % INSTANCES === instance),
  }))
  // Writes of buyers who gave up may be on their way. One more order queues behind them.
  await orderOwnItems(instances, 1)
  const taken = await instances[0].call('taken', key)
  /** @type {import('./sale-instance.js').Outcome[]} */
  const outcomes = shares.flat()
  const served = outcomes.filter(({ isServed }) => isServed).length
  const errors = outcomes.flatMap((outcome) => outcome.errors)
  if (errors.length > 0) log(`  an order of the ${key} sale failed: ${errors[0]}`)
  const waitsMs = outcomes.map(({ waitedMs }) => waitedMs).toSorted((a, b) => a - b)
  return {
    served,
    timeouts: sum(outcomes.map(({ timeouts }) => timeouts)),
    errors: errors.length,
    tooMany: taken - served,
    lostLeases: sum(await callEach(instances, 'lostLeases')),
    p50Ms: Math.round(median(waitsMs)),
    p99Ms: Math.round(waitsMs[Math.floor(waitsMs.length * 0.99)]),
  }
}

/**
 * Lets each instance order an item that no other one sells.
 *
 * @type {(instances: Worker[], orders: number) => Promise<unknown>}
 */
function orderOwnItems(instances, orders) {
  return callEach(instances, 'orderMany', (instance) => ({
    key: `own/${instance}`,
    orders,
    pending: WARM_UP_PENDING,
  }))
}

/** @type {(instances: Worker[], command: string, valueOf?: (instance: number) => object) => Promise<any[]>} */
function callEach(instances, command, valueOf) {
  return Promise.all(instances.map((worker, instance) => worker.call(command, valueOf?.(instance))))
}

/** @type {(values: number[]) => number} */
function sum(values) {
  return values.reduce((total, value) => total + value, 0)
}

/** @type {(rounds: Round[]) => Round} */
function medianRound(rounds) {
  const medianSale = (sales) =>
    Object.fromEntries(FIGURES.map((figure) => [figure, median(sales.map((sale) => sale[figure]))]))
  return {
    cold: medianSale(rounds.map(({ cold }) => cold)),
    warm: medianSale(rounds.map(({ warm }) => warm)),
    steadyPerSecond: median(rounds.map(({ steadyPerSecond }) => steadyPerSecond)),
  }
}

/** @type {(round: Round) => string} */
function draw({ cold, warm, steadyPerSecond }) {
  const drawSale = (sale) => FIGURES.map((figure) => `${figure} ${sale[figure]}`).join(', ')
  return `cold: ${drawSale(cold)}; warm: ${drawSale(warm)}; steady: ${steadyPerSecond}/s`
}

/** @type {(result: { subjects: Record<string, Round>, absent: Record<string, string> }) => string[]} */
export function lines({ subjects, absent }) {
  const part = (title, columns, cellsOf) => {
    const rows = Object.entries(subjects).map(([name, round]) => [name, cellsOf(round)])
    return [`  ${title}`, ...table(columns, { ...Object.fromEntries(rows), ...absent }, absent)]
  }
  const headings = Object.values(COLUMNS)
  return [
    ...part('after a cold start', headings, ({ cold }) => FIGURES.map((figure) => cold[figure])),
    ...part('on warm processes', headings, ({ warm }) => FIGURES.map((figure) => warm[figure])),
    ...part('the steady rate of one key', ['orders/s'], ({ steadyPerSecond }) => [steadyPerSecond]),
  ]
}

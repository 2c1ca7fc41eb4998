/**
 * The first order of a new instance on NATS: four requests in a row, each to another service.
 * The clock starts at the end of `joinCluster`, or of nats.js's `connect`.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { natsAbsence, startNats } from '../../harness/nats.js'
import { alternate, median, table } from '../runner/contest.js'
import { WorkerPool } from '../runner/worker-pool.js'

/** @typedef {{ firstMs: number, secondMs: number }} Orders */
/** @typedef {{ contenders: Record<string, Orders>, absent: Record<string, string> }} Result */

const WORKER = new URL('first-order-worker.js', import.meta.url)
const NAMES = ['rx-cluster', 'with a topic', 'nats.js request']
const PROVIDERS = 2
/** A member's start delays first calls for a quarter of a second, so the providers get older than that. */
const SETTLE_MS = 1_000

export const about = 'a new instance on NATS: its first order through four services, beside nats.js'

export const options = {
  runs: { default: 9, about: 'new processes of each contender' },
}

/** @type {(settings: { runs: number }, log: (line: string) => void) => Promise<Result & { name: string }>} */
export async function run({ runs }, log) {
  const name = 'first-order'
  const reason = natsAbsence()
  if (reason !== undefined)
    return { name, contenders: {}, absent: Object.fromEntries(NAMES.map((one) => [one, reason])) }
  const server = await startNats()
  const pool = new WorkerPool()
  try {
    for (let count = 0; count < PROVIDERS; count++) pool.start(WORKER)
    await pool.callAll('provide', server.url)
    /** @type {(contender: string) => Promise<Orders>} */
    const measure = async (contender) => {
      await sleep(SETTLE_MS)
      const instance = pool.start(WORKER)
      const orders = await instance.call('order', { contender, url: server.url })
      await instance.kill()
      return orders
    }
    const { reached, absent } = await alternate(NAMES, { runs, measure, draw: JSON.stringify, log })
    const contenders = Object.entries(reached).map(([contender, all]) => [
      contender,
      mediansOf(all),
    ])
    return { name, contenders: Object.fromEntries(contenders), absent }
  } finally {
    pool.terminate()
    server.close()
  }
}

/** @type {(result: Result) => string[]} */
export function lines({ contenders, absent }) {
  const rows = NAMES.map((name) => [name, Object.values(contenders[name] ?? {})])
  return table(['first, ms', 'second, ms'], Object.fromEntries(rows), absent)
}

/** @type {(all: Orders[]) => Orders} */
function mediansOf(all) {
  return {
    firstMs: Math.round(median(all.map(({ firstMs }) => firstMs))),
    secondMs: Math.round(median(all.map(({ secondMs }) => secondMs))),
  }
}

/** A node whose process has other work, such as an HTTP server with a queue or a job that yields. */
import { setTimeout as sleep } from 'node:timers/promises'
import { natsAbsence, startNats } from '../../harness/nats.js'
import { freePort } from '../../harness/ports.js'
import { tempFolder } from '../../harness/temp-folder.js'
import { WorkerPool } from '../runner/worker-pool.js'
import { clusterOf } from '../streams/deployment.js'
import { CELL_OPTIONS, LOADS, cellsOf, titleOf } from './cells.js'

/** @typedef {import('./cells.js').Cell} Cell */
/** @typedef {Record<string, any>} Settings */
/** @typedef {Record<string, number>} Counts */

const WORKER = new URL('./busy-worker.js', import.meta.url)
/** The load runs for this long before rates are measured, so that queues and windows can adapt. */
const SETTLE_MS = 1_500
/** Items are lost if none arrives for this long, although neither process is busy any more. */
const QUIET_MS = 1_000
/** A lock is held for this many times `--seconds`, so that it is renewed several times. */
const LOCK_FACTOR = 4
const TITLE_WIDTH = 56
const COLUMNS = {
  sent: 'sent',
  failed: 'failed',
  perSecond: 'per s',
  perTurn: 'per turn',
  mbPerSecond: 'MB/s',
  workShare: 'work %',
  otherShare: 'other %',
}

export const about = 'a node beside other work in its process, and node:http in its place'

export const options = {
  ...CELL_OPTIONS,
  seconds: {
    default: 5,
    about: `how long a cell is measured; lock takes ${LOCK_FACTOR} times as long`,
  },
  rate: { min: 1, about: 'items per second, instead of those of the load' },
  ttlMs: { min: 1, about: 'of the locks, instead of the default' },
}

/** @type {(settings: Settings, log: (line: string) => void) => Promise<Record<string, any>>} */
export async function run(settings, log) {
  const cells = []
  for (const cell of runnableCells(settings)) {
    cells.push({ ...cell, ...(await measureCell(cell, settings)) })
    log(rowOf(cells.at(-1)))
  }
  return { name: 'busy', cells, absent: { nats: natsAbsence() } }
}

/** @type {(result: Record<string, any>) => string[]} */
export function lines({ cells, absent }) {
  const notes = absent.nats === undefined ? [] : [`  NATS is absent, ${absent.nats}`]
  return [lineOf('', Object.values(COLUMNS)), ...cells.map(rowOf), ...notes]
}

/** @type {(settings: Settings) => Record<string, string>} */
export function figures(settings) {
  return byFigure(runnableCells(settings), (_cell, _key, better) => better)
}

/**
 * Measures one build for a comparison. It also prints the rows, because the median of the rounds
 * would hide a single lost lock.
 *
 * @type {(settings: Settings) => Promise<Counts>}
 */
export async function measure(settings) {
  console.error(
    lineOf(process.env['RX_CLUSTER_BENCH_BUILD'] ?? 'this build', Object.values(COLUMNS)),
  )
  const { cells } = await run(settings, console.error)
  return byFigure(cells, (cell, key) => cell[key])
}

/** @type {<T>(cells: Cell[], valueOf: (cell: any, key: string, better: string) => T) => Record<string, T>} */
function byFigure(cells, valueOf) {
  const entries = cells.flatMap((cell) =>
    Object.entries(comparedOf(cell)).map(([key, better]) => [
      `${titleOf(cell)}: ${key}`,
      valueOf(cell, key, better),
    ]),
  )
  return Object.fromEntries(entries)
}

/** @type {(cell: Cell) => Record<string, string>} */
function comparedOf({ workload, load }) {
  if (workload === 'lock') return { lostLocks: 'lower', lostLeaders: 'lower' }
  if (LOADS[load].isExcess) return { perTurn: 'higher' }
  return { [load === 'bytes' ? 'mbPerSecond' : 'perSecond']: 'higher', failed: 'lower' }
}

/** @type {(settings: Settings) => Cell[]} */
function runnableCells(settings) {
  return cellsOf(settings).filter(({ transport }) => transport !== 'nats' || !natsAbsence())
}

/** @type {(cell: Cell, settings: Settings) => Promise<Counts>} */
async function measureCell(cell, { seconds, rate, ttlMs }) {
  const isLock = cell.workload === 'lock'
  const members = isLock ? [1, 2, 3] : [1]
  const load = { ...LOADS[cell.load], ...(rate && { perSecond: rate }), receivers: members.length }
  const nats = cell.transport === 'nats' ? await startNats() : undefined
  const pool = new WorkerPool()
  try {
    const cluster = await clusterOn(cell.transport, members.length + 1, nats?.url)
    const workers = cluster.config.peers.map(() => pool.start(WORKER))
    const [sender, ...receivers] = workers
    const callReceivers = (command, value) =>
      Promise.all(receivers.map((one) => one.call(command, value)))
    await Promise.all(workers.map((one, pid) => one.call('open', { ...cluster, pid })))
    const plan = { ...cell, ...load, port: await freePort() }
    const isCall = await sender.call('prepare', plan)
    await callReceivers('prepare', plan)
    if (isLock) await callReceivers('holdLock', { members, ttlMs, folder: tempFolder() })
    await sender.call('warmUp')
    const start = await drained(pool)

    if (cell.end === 'sender') await sender.call('startOtherWork', cell)
    else await callReceivers('startOtherWork', cell)
    await sender.call('startSending', load)
    await sleep(SETTLE_MS)
    const before = await pool.callAll('counts')
    await sleep(1_000 * seconds * (isLock ? LOCK_FACTOR : 1))
    const after = await pool.callAll('counts')

    let end = after
    if (!load.isExcess) {
      await sender.call('stopSending')
      await pool.callAll('stopOtherWork')
      end = await drained(pool)
    }
    const total = (/** @type {string} */ key) => sum(end, key) - sum(start, key)
    return {
      sent: total('sent'),
      failed: isCall || load.isExcess ? total('failed') : total('sent') - total('handled'),
      ...ratesOf(before, after, { ...plan, isCall }),
      ...(isLock && {
        lostLocks: total('lostLocks'),
        lostLeaders: total('lostLeaders'),
        slowestWriteMs: Math.round(Math.max(...end.map((one) => one.slowestWriteMs))),
      }),
    }
  } finally {
    pool.terminate()
    nats?.close()
  }
}

/** @type {(transport: string, count: number, natsUrl?: string) => Promise<{ config: any, options?: object }>} */
async function clusterOn(transport, count, natsUrl) {
  const { config, options: secured } = await clusterOf(count, transport === 'tls')
  if (transport === 'zeromq') return { config }
  if (transport !== 'nats') return { config, options: secured }
  const peers = config.peers.map(({ pid }) => ({ pid, endpoint: `nats://node-${pid}` }))
  return { config: { cluster: 'bench', peers, nats: { servers: [natsUrl] } } }
}

/**
 * Returns the counts of all processes once every item has arrived, or no more arrive.
 *
 * @type {(pool: WorkerPool) => Promise<Counts[]>}
 */
async function drained(pool) {
  for (let handled = -1; ; await sleep(QUIET_MS)) {
    const counts = await pool.callAll('counts')
    if ([handled, sum(counts, 'sent')].includes(sum(counts, 'handled'))) return counts
    handled = sum(counts, 'handled')
  }
}

/** @type {(before: Counts[], after: Counts[], plan: Settings) => Counts} */
function ratesOf(before, after, { end, receivers, bytes = 0, isCall }) {
  // Each process has its own interval, because a busy one reports its counts late.
  const perMs = (/** @type {string} */ key) =>
    after.reduce(
      (rate, one, at) => rate + (one[key] - before[at][key]) / (one.nowMs - before[at].nowMs),
      0,
    )
  const items = perMs(isCall ? 'answered' : 'handled')
  return {
    perSecond: Math.round(1_000 * items),
    perTurn: Number((items / perMs('turns')).toFixed(1)),
    mbPerSecond: Number(((items * bytes) / 1_000).toFixed(2)),
    workShare: Math.round((100 * perMs('workMs')) / receivers),
    otherShare: Math.round((100 * perMs('otherMs')) / (end === 'sender' ? 1 : receivers)),
  }
}

/** @type {(counts: Counts[], key: string) => number} */
function sum(counts, key) {
  return counts.reduce((total, one) => total + one[key], 0)
}

/** @type {(cell: Cell & Counts) => string} */
function rowOf(cell) {
  const values = Object.keys(COLUMNS).map((key) => cell[key])
  const line = lineOf(titleOf(cell), values)
  if (cell.workload !== 'lock') return line
  return `${line}\n    lost locks ${cell.lostLocks}, lost leaders ${cell.lostLeaders}, slowest write ${cell.slowestWriteMs} ms`
}

/** @type {(title: string, values: unknown[]) => string} */
function lineOf(title, values) {
  return `  ${title.padEnd(TITLE_WIDTH)}${values.map((value) => String(value).padStart(9)).join('')}`
}

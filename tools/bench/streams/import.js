/** An import of rows to two listeners over TLS, with a wait after each thousand: a topic beside Redis. */
import { existsSync, readFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { loopbackCertificate, readPems } from '../../harness/certificates.js'
import { startRedis } from '../../harness/redis.js'
import { tempFolder } from '../../harness/temp-folder.js'
import { alternate, median, ratio, table } from '../runner/contest.js'
import { WorkerPool, nowMs } from '../runner/worker-pool.js'
import { clusterOf } from './deployment.js'

/**
 * @typedef {Record<keyof typeof COLUMNS, number>} Round
 * @typedef {{ contenders: Record<string, Round>, vsRedis: number | null, absent: Record<string, string> }} Result
 * @typedef {import('../runner/worker-pool.js').Worker} Worker
 */

const WORKER = new URL('import-worker.js', import.meta.url)
const PROCESSES = 3
/** A row is lost if its listener is silent for this long. It outlasts a reconnection. */
const SILENCE_MS = 5_000
const [OURS, REDIS] = ['tls', 'redis tls']

/** The figures of a round, and their headings. */
const COLUMNS = { perSecond: 'rows/s', lost: 'lost', earlyMiB: 'MiB at 10%', peakMiB: 'MiB at end' }

/** @type {(settings: { rows: number, runs: number }, log: (line: string) => void) => Promise<Result>} */
export async function measureImport({ rows, runs }, log) {
  const measure = (name) => measureRound(name, rows)
  const { reached, absent } = await alternate([OURS, REDIS], {
    runs,
    measure,
    draw: JSON.stringify,
    log,
  })
  const valuesOf = (name, figure) => reached[name].map((round) => round[figure])
  const summaryOf = (name) => ({
    ...Object.fromEntries(
      Object.keys(COLUMNS).map((figure) => [figure, median(valuesOf(name, figure))]),
    ),
    lost: valuesOf(name, 'lost').reduce((sum, count) => sum + count),
  })
  const present = Object.keys(reached).filter((name) => !(name in absent))
  return {
    contenders: Object.fromEntries(present.map((name) => [name, summaryOf(name)])),
    vsRedis: ratio(valuesOf(OURS, 'perSecond'), valuesOf(REDIS, 'perSecond')),
    absent,
  }
}

/** @type {(result: Result) => string[]} */
export function importLines({ contenders, absent }) {
  const rows = Object.entries(contenders).map(([name, row]) => [name, Object.values(row)])
  return [
    '  import',
    ...table(Object.values(COLUMNS), { ...Object.fromEntries(rows), ...absent }, absent),
  ]
}

/** Each round has fresh processes, as an import does. @type {(name: string, rows: number) => Promise<Round>} */
async function measureRound(name, rows) {
  const tls = name === REDIS ? await loopbackCertificate(tempFolder()) : undefined
  const server = tls && (await startRedis({ tls }))
  const settings = server
    ? { redis: { port: server.port, tls: readPems(tls) } }
    : await clusterOf(PROCESSES, true)
  const pool = new WorkerPool()
  const peakMiB = async () => {
    const bytes = [...(await pool.callAll('peakBytes')), server ? peakBytesOf(server.pid) : 0]
    return Math.round(bytes.reduce((sum, one) => sum + one) / 2 ** 20)
  }
  try {
    const all = Array.from({ length: PROCESSES }, () => pool.start(WORKER))
    await Promise.all(all.map((one, pid) => one.call('open', { ...settings, pid })))
    const [publisher, ...listeners] = all
    const early = Math.round(rows / 10)
    const startMs = nowMs()
    await publisher.call('publish', early)
    const earlyMiB = await peakMiB()
    await publisher.call('publish', rows - early)
    const ends = await Promise.all(listeners.map((one) => endOf(one, rows)))
    return {
      perSecond: Math.round((1_000 * rows) / (Math.max(...ends.map(({ atMs }) => atMs)) - startMs)),
      lost: ends.reduce((sum, { heard }) => sum + rows - heard, 0),
      earlyMiB,
      peakMiB: await peakMiB(),
    }
  } finally {
    pool.terminate()
    server?.close()
  }
}

/** Waits for a listener's last row. @type {(listener: Worker, rows: number) => Promise<{ heard: number, atMs: number }>} */
async function endOf(listener, rows) {
  let last = { heard: -1, atMs: nowMs() }
  while (last.heard < rows && nowMs() - last.atMs < SILENCE_MS) {
    const heard = await listener.call('heard')
    if (heard > last.heard) last = { heard, atMs: nowMs() }
    await sleep(5)
  }
  return last
}

/** Returns NaN without Linux. @type {(pid: number) => number} */
function peakBytesOf(pid) {
  const file = `/proc/${pid}/status`
  return existsSync(file)
    ? 1_024 * Number(/VmHWM:\s*(\d+)/.exec(readFileSync(file, 'utf8'))?.[1])
    : NaN
}

/** Lazy nodes on one NATS server, with a user per process: each sends to ten others, then idles. */
import { randomUUID } from 'node:crypto'
import { existsSync, readFileSync, readdirSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { authorization, startNats } from '../../harness/nats.js'
import { freePort } from '../../harness/ports.js'
import { WorkerPool, nowMs } from '../runner/worker-pool.js'

const WORKER = fileURLToPath(new URL('scale-nats-worker.js', import.meta.url))
const TARGETS = 10
/** Longer than the time between two pings of a link. */
const IDLE_SAMPLE_MS = 4_000
const HAS_PROC = existsSync('/proc/self/fd')

const round = (value) => Math.round(value * 10) / 10

/**
 * @param {{ nodes: number, processes: number, rounds: number, idleMs: number, pending: number }} settings
 * @param {(line: string) => void} log
 */
export async function scaleOnNats({ nodes, processes, rounds, idleMs, pending }, log) {
  if (processes > nodes) throw new Error(`${processes} processes cannot share ${nodes} nodes`)
  const all = [...Array(nodes).keys()]
  const shares = all
    .slice(0, processes)
    .map((at) => [`process-${at}`, all.filter((pid) => pid % processes === at)])
  const offsets = all.slice(1, TARGETS + 1)
  const password = (process.env.RX_CLUSTER_NATS_PASSWORD = randomUUID())
  const monitor = `127.0.0.1:${await freePort()}`
  const server = await startNats(
    `http: "${monitor}"\n${authorization('bench', Object.fromEntries(shares), password)}`,
  )
  const serverStats = async () => (await fetch(`http://${monitor}/varz`)).json()
  const pool = new WorkerPool({ stallTimeoutMs: 60_000 + 2 * idleMs })
  const exit = () => process.exit(1)
  process.once('SIGINT', exit).once('SIGTERM', exit)
  try {
    const startMs = nowMs()
    const reached = (phase) => {
      const seconds = round((nowMs() - startMs) / 1_000)
      log(`${nodes} nodes: ${phase} after ${seconds} s`)
      return seconds
    }
    const workers = await Promise.all(
      shares.map(async ([user, pids]) => {
        const worker = pool.start(WORKER, { execArgv: ['--expose-gc'] })
        const common = {
          cluster: 'bench',
          connect: 'lazy',
          idleMs,
          nats: { servers: [server.url], user },
        }
        await worker.call('open', { pids, total: nodes, offsets, common })
        return worker
      }),
    )
    const openSeconds = reached('open')
    await pool.callAll('send', { rounds, pending })
    const seconds = reached('delivered')
    const descriptors = HAS_PROC
      ? workers.map(({ child }) => readdirSync(`/proc/${child.pid}/fd`).length)
      : null
    await pool.callAll('idle')
    reached('idle')
    const usage = await pool.callAll('usage')
    const before = await serverStats()
    await sleep(IDLE_SAMPLE_MS)
    const after = await serverStats()
    const sum = (field) => round(usage.reduce((total, one) => total + one[field], 0))
    const expected = nodes * offsets.length * rounds
    return {
      ...{ nodes, processes, idleMs, pending, expected, lost: expected - sum('delivered') },
      ...Object.fromEntries(Object.keys(usage[0]).map((field) => [field, sum(field)])),
      ...{ openSeconds, seconds, descriptorsPerProcess: descriptors && Math.max(...descriptors) },
      serverMb: round((HAS_PROC ? peakBytesOf(server.pid) : after.mem) / 2 ** 20),
      serverCpuSeconds: HAS_PROC ? cpuSecondsOf(server.pid) : null,
      connections: after.total_connections,
      serverMessages: before.in_msgs,
      idleMessagesPerSecond: ((after.in_msgs - before.in_msgs) * 1_000) / IDLE_SAMPLE_MS,
    }
  } finally {
    process.off('SIGINT', exit).off('SIGTERM', exit)
    pool.terminate()
    server.close()
  }
}

/** @param {Record<string, number>} size @returns {string[]} */
export function natsLines(size) {
  return [
    `  ${size.nodes} nodes in ${size.processes} on NATS: ${size.delivered} of ${size.expected}, lost ${size.lost}, ${size.seconds} s from the start`,
    `    peak: ${size.rssMb} MB, and ${size.serverMb} MB in the server; ${size.descriptorsPerProcess ?? 'unknown'} descriptors per process`,
    `    idle: ${size.heapMb} MB of heap, ${size.idleMessagesPerSecond} messages/s`,
  ]
}

/** @param {number} pid */
function peakBytesOf(pid) {
  return 1024 * Number(/VmHWM:\s*(\d+)/.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1])
}

/** @param {number} pid */
function cpuSecondsOf(pid) {
  const [user, system] = readFileSync(`/proc/${pid}/stat`, 'utf8').split(' ').slice(13, 15)
  return (Number(user) + Number(system)) / 100
}

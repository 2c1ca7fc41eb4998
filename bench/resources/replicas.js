/** Replicas of `joinCluster` start together, and one sees many others come and go. */
import { randomBytes } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { NameServer } from '../../harness/name-server.js'
import { freePortRange } from '../../harness/port-range.js'
import { WorkerPool, nowMs } from '../runner/worker-pool.js'

const WORKER = fileURLToPath(new URL('replicas-worker.js', import.meta.url))
const NAME = 'replicas.test'
const GOAL_SECONDS = 30
/** The ports that joinCluster may try. */
const PORT_COUNT = 64
/** Before the heap is measured, so that the code is compiled. */
const WARM_REPLACEMENTS = 100

export const about = 'identical replicas form one cluster, and replacements leave nothing behind'

export const options = {
  replicas: { default: 50, min: 2, about: 'processes that start together, up to 250' },
  hardened: { default: false, about: 'harden the nodes, as between machines' },
  replacements: { default: 1_000, about: 'nodes that join one replica and close' },
}

/** @param {{ replicas: number, replacements: number, hardened: boolean }} settings @param {(line: string) => void} log */
export async function run({ replicas, replacements, hardened }, log) {
  const nameServer = new NameServer()
  const shared = {
    nameServer: await nameServer.start(),
    options: {
      cluster: 'replicas',
      dns: NAME,
      port: await freePortRange(PORT_COUNT),
      clusterSecret: `rxcs1_${randomBytes(32).toString('base64url')}`,
      hardened,
    },
  }
  const hosts = Array.from({ length: replicas }, (_, index) => `127.250.0.${index + 1}`)
  try {
    nameServer.addresses.set(NAME, hosts)
    const start = await withPool((pool) => startTogether(pool, shared, hosts))
    log(`${replicas} replicas formed one cluster in ${start.seconds} s`)
    const churn = await withPool((pool) => replace(pool, shared, hosts[0], replacements))
    return { name: 'replicas', replicas, hardened, ...start, replacements, ...churn }
  } finally {
    await nameServer[Symbol.asyncDispose]()
  }
}

export function lines(result) {
  const { replicas, seconds, loadMs, joinMs, replacements, peers, heapGrowthBytes, closeMs } =
    result
  const count = (value) => value.toLocaleString('en-US')
  return [
    `  ${replicas} replicas formed one cluster in ${seconds} s (goal for 50: ${GOAL_SECONDS} s)`,
    `  each used ${loadMs} ms of CPU to load, and ${joinMs} ms to join`,
    `  after ${count(replacements)} replacements: ${peers} peers, the heap grew by ${count(heapGrowthBytes)} bytes, close took ${closeMs} ms`,
  ]
}

async function withPool(work) {
  const pool = new WorkerPool({ stallTimeoutMs: 180_000 })
  try {
    return await work(pool)
  } finally {
    pool.terminate()
  }
}

/** From the first fork until every replica has a link to each other one, and knows its services. */
async function startTogether(pool, { nameServer, options }, hosts) {
  const startMs = nowMs()
  const used = await Promise.all(
    hosts.map(async (host) => {
      const worker = pool.start(WORKER)
      await worker.call('join', { nameServer, options: { ...options, host } })
      return worker.call('meet', hosts.length - 1)
    }),
  )
  const mean = (key) => Math.round(used.reduce((sum, one) => sum + one[key], 0) / used.length)
  const seconds = Math.round((nowMs() - startMs) / 100) / 10
  return { seconds, loadMs: mean('loadMs'), joinMs: mean('joinMs') }
}

async function replace(pool, { nameServer, options: common }, host, count) {
  const seeds = [`tcp://${host}:${common.port}`]
  const options = { ...common, dns: undefined, seeds, portCount: 1 }
  const [stays, others] = [pool.start(WORKER, { execArgv: ['--expose-gc'] }), pool.start(WORKER)]
  await stays.call('join', { nameServer, options: { ...options, host } })
  const measureAfter = async (rounds) => {
    await others.call('comeAndGo', { count: rounds, options })
    await sleep(1_000)
    return stays.call('measure')
  }
  const before = await measureAfter(Math.min(count, WARM_REPLACEMENTS))
  const { peers, heapUsed } = await measureAfter(count)
  const closeMs = Math.round(await stays.call('close'))
  return { peers, heapGrowthBytes: heapUsed - before.heapUsed, closeMs }
}

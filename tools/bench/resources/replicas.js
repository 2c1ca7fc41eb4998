/** Instances of `joinCluster` start together or in turn, and one sees many others come and go. */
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
/** For what follows a join, such as taking a place in the line of a job. */
const SETTLE_MS = 300

export const about =
  'identical instances form one cluster, what a peer costs, and what replacements leave behind'

export const options = {
  replicas: { default: 50, min: 2, about: 'processes that start together, up to 250' },
  hardened: { default: false, about: 'harden the nodes that start together, as between machines' },
  members: {
    default: 8,
    min: 2,
    about: 'the most members that a process joins, for the cost of a peer',
  },
  idle: { default: 12, min: 1, about: 'seconds for which idle CPU time is measured' },
  tls: { default: false, about: 'use TLS instead of ZeroMQ' },
  replacements: { default: 1_000, about: 'nodes that join one replica and close' },
}

export const figures = {
  joinMsPerMember: 'lower',
  idleMsPerSecondAndPeer: 'lower',
  lastJoinMs: 'lower',
}

/** @typedef {{ replicas: number, replacements: number, hardened: boolean, members: number, idle: number, tls: boolean }} Settings */

/** @param {Settings} settings @param {(line: string) => void} log */
export async function run(settings, log) {
  const { replicas, replacements, hardened, members } = settings
  const hosts = hostsOf(replicas)
  const start = await withCluster(settings, hosts, (pool, shared) =>
    startTogether(pool, shared, hosts),
  )
  log(`${replicas} instances formed one cluster in ${start.seconds} s`)
  const churn = await withCluster(settings, hosts, (pool, shared) =>
    replace(pool, shared, hosts[0], replacements),
  )
  return {
    name: 'replicas',
    replicas,
    hardened,
    ...start,
    replacements,
    ...churn,
    members,
    ...(await measure(settings)),
  }
}

/** Hardened pods join one after another, and then do nothing. @param {Settings} settings */
export function measure({ members, idle, tls }) {
  const hosts = hostsOf(members + 1)
  return withCluster({ hardened: true, tls }, [], async (pool, { nameServer, options }, list) => {
    const idleMsPerSecond = async () => {
      // The search asks more often at first.
      await sleep((idle * 1_000) / 2)
      const [before, startMs] = [await pool.callAll('cpuMs'), nowMs()]
      await sleep(idle * 1_000)
      const used = (await pool.callAll('cpuMs')).map((ms, index) => ms - before[index])
      return (mean(used) * 1_000) / (nowMs() - startMs)
    }
    const joinMs = []
    let aloneMs = 0
    for (const [count, host] of hosts.entries()) {
      list(hosts.slice(0, count + 1))
      const worker = pool.start(WORKER)
      await worker.call('joinAsPod', { nameServer, options, host })
      await worker.call('meet', count)
      await sleep(SETTLE_MS)
      if (count > 0) joinMs.push(await worker.call('cpuMs'))
      else aloneMs = await idleMsPerSecond()
    }
    return {
      joinMsPerMember: Number(slopeOf(joinMs).toFixed(1)),
      lastJoinMs: Math.round(joinMs.at(-1)),
      idleMsPerSecondAndPeer: Number((((await idleMsPerSecond()) - aloneMs) / members).toFixed(2)),
    }
  })
}

const hostsOf = (length) => Array.from({ length }, (_, index) => `127.250.0.${index + 1}`)
const mean = (values) => values.reduce((sum, value) => sum + value, 0) / values.length

/** The least-squares slope of values over their indexes. */
function slopeOf(values) {
  const middle = (values.length - 1) / 2
  return (
    mean(values.map((value, at) => value * (at - middle))) /
    mean(values.map((_, at) => (at - middle) ** 2))
  )
}

export function lines(result) {
  const { replicas, seconds, loadMs, joinMs, replacements, peers, heapGrowthBytes, closeMs } =
    result
  const count = (value) => value.toLocaleString('en-US')
  return [
    `  ${replicas} instances formed one cluster in ${seconds} s (goal for 50: ${GOAL_SECONDS} s)`,
    `  each used ${loadMs} ms of CPU to load, and ${joinMs} ms to join`,
    `  a pod used ${result.lastJoinMs} ms of CPU to join ${result.members} members, ${result.joinMsPerMember} ms for each further member`,
    `  an idle one used ${result.idleMsPerSecondAndPeer} ms per second and peer`,
    `  after ${count(replacements)} replacements: ${peers} peers, the heap grew by ${count(heapGrowthBytes)} bytes, close took ${closeMs} ms`,
  ]
}

async function withCluster({ hardened, tls }, hosts, work) {
  const nameServer = new NameServer()
  const list = (addresses) => nameServer.addresses.set(NAME, addresses)
  const options = {
    cluster: 'replicas',
    dns: NAME,
    scheme: tls ? 'tls' : 'tcp',
    port: await freePortRange(PORT_COUNT),
    clusterSecret: `rxcs1_${randomBytes(32).toString('base64url')}`,
    hardened,
  }
  const pool = new WorkerPool({ stallTimeoutMs: 180_000 })
  try {
    nameServer.cacheMs = 0
    list(hosts)
    return await work(pool, { nameServer: await nameServer.start(), options }, list)
  } finally {
    pool.terminate()
    await nameServer[Symbol.asyncDispose]()
  }
}

/** From the first fork until every instance has a link to each other one, and knows its services. */
async function startTogether(pool, { nameServer, options }, hosts) {
  const startMs = nowMs()
  const used = await Promise.all(
    hosts.map(async (host) => {
      const worker = pool.start(WORKER)
      await worker.call('join', { nameServer, options: { ...options, host } })
      return worker.call('meet', hosts.length - 1)
    }),
  )
  const meanOf = (key) => Math.round(mean(used.map((one) => one[key])))
  const seconds = Math.round((nowMs() - startMs) / 100) / 10
  return { seconds, loadMs: meanOf('loadMs'), joinMs: meanOf('joinMs') }
}

async function replace(pool, { nameServer, options: common }, host, count) {
  const seeds = [`${common.scheme}://${host}:${common.port}`]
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

/** Socket.IO servers, of which the first sends and each other has a client, over rx-cluster and over Redis. */
import { setTimeout as sleep } from 'node:timers/promises'
import { startRedis } from '../../harness/redis.js'
import { absence } from '../runner/contenders.js'
import { WorkerPool } from '../runner/worker-pool.js'
import { OPTIONS, PER_SECOND, clusterOf, contest, cpuUsOf, linesOf } from './deployment.js'

const WORKER = new URL('./socket-io-worker.js', import.meta.url)
const TITLES = { 'rx-cluster': 'rx-cluster', 'redis adapter': 'Redis' }
/** `share` is the part of `--broadcasts` that a case makes, and `pacedShare` replaces it after the warm-up. */
const CASES = {
  broadcasts: { command: 'broadcast', servers: 2, share: 1, burst: 1_000 },
  fetchSockets: { command: 'fetch', servers: 2, share: 1 / 4 },
  [`fetchSockets, ${PER_SECOND}/s`]: { command: 'fetch', servers: 2, share: 1 / 4, pacedShare: 1 / 40 },
  [`4 servers, ${PER_SECOND}/s`]: { command: 'broadcast', servers: 4, share: 1 / 8, pacedShare: 1 / 40, burst: 1 },
}
const IDLE = { servers: 3, namespaces: 1_000 }

export const about = 'the adapter for Socket.IO, beside its Redis adapter'

export const options = {
  broadcasts: { default: 20_000, min: 10, about: 'broadcasts of one run' },
  idleMs: { default: 20_000, min: 1, about: 'how long the idle namespaces are measured' },
  ...OPTIONS,
}

/** @type {(settings: { broadcasts: number, idleMs: number, runs: number, tls: boolean }, log: Function) => Promise<object>} */
export async function run({ broadcasts, idleMs, runs, tls }, log) {
  const reason = absence('redis adapter')
  const cases = {}
  for (const [title, { command, servers, share, pacedShare, burst }] of Object.entries(CASES)) {
    const load = async ({ sender, clients }, /** @type {boolean} */ isWarmUp) => {
      const isPaced = pacedShare !== undefined && !isWarmUp
      const count = Math.ceil(broadcasts * (isPaced ? pacedShare : share))
      await sender.call(command, { count, burst, isPaced })
      if (command === 'broadcast') await clients.call('hear', count * (servers - 1))
      return count
    }
    cases[title] = await withEnds({ servers }, tls, (ends) => contest(ends, load, { title, runs, log }))
  }
  const idle = await withEnds(IDLE, tls, (ends) => idlePercents(ends, idleMs))
  return { name: 'socket-io', cases, idle, absent: reason === undefined ? {} : { 'redis adapter': reason } }
}

/** Returns each contender's share of a core, for each server. @type {(ends: any, idleMs: number) => Promise<object>} */
async function idlePercents(ends, idleMs) {
  const percentOf = async (/** @type {number[]} */ pids) => {
    const startUs = cpuUsOf(pids)
    await sleep(idleMs)
    return Number(((cpuUsOf(pids) - startUs) / IDLE.servers / (10 * idleMs)).toFixed(2))
  }
  return Object.fromEntries(await Promise.all(Object.entries(ends).map(async ([name, { pids }]) => [name, await percentOf(pids)])))
}

/** @type {<T>(size: { servers: number, namespaces?: number }, isTls: boolean, use: (ends: any) => Promise<T>) => Promise<T>} */
async function withEnds({ servers, namespaces = 0 }, isTls, use) {
  const pool = new WorkerPool()
  const redis = absence('redis adapter') === undefined ? await startRedis() : undefined
  try {
    const ends = { 'rx-cluster': await open(pool, servers, { ...(await clusterOf(servers, isTls)), namespaces }) }
    if (redis !== undefined) ends['redis adapter'] = await open(pool, servers, { redis, namespaces })
    return await use(ends)
  } finally {
    pool.terminate()
    redis?.close()
  }
}

/** The clients are no part of a deployment, so `pids` lacks them. @type {(pool: WorkerPool, count: number, settings: any) => Promise<any>} */
async function open(pool, count, settings) {
  const [clients, ...servers] = Array.from({ length: count + 1 }, () => pool.start(WORKER))
  const ports = await Promise.all(servers.map((end, pid) => end.call('listen', { ...settings, pid })))
  for (const port of ports.slice(1)) await clients.call('connect', port)
  await servers[0].call('findClients', count - 1)
  return { sender: servers[0], clients, pids: servers.map(({ child }) => child.pid).concat(settings.redis?.pid ?? []) }
}

/** @type {(result: Record<string, any>) => string[]} */
export function lines(result) {
  const percents = Object.entries(result.idle).map(([name, percent]) => `${TITLES[name]} ${percent}%`)
  return [...linesOf(TITLES, result), '', `  ${IDLE.namespaces} idle namespaces, of a core for each server: ${percents.join(', ')}`]
}

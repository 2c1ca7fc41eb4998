/** One Nest application and its client in two processes, over rx-cluster and over Nest's own transports. */
import { timed } from '../runner/slices.js'
import { absence } from '../runner/contenders.js'
import { WorkerPool } from '../runner/worker-pool.js'
import { startNats } from '../../harness/nats.js'
import { startRedis } from '../../harness/redis.js'
import { freePort } from '../../harness/ports.js'
import { OPTIONS, PER_SECOND, clusterOf, contest, linesOf } from './deployment.js'

const WORKER = new URL('./nestjs-worker.js', import.meta.url)
/** The contenders, with the titles of their columns. `decoupled` is the manual's recipe. */
const TITLES = { 'rx-cluster': 'by name', 'by pattern': 'by pattern', decoupled: 'decoupled', nest: 'TCP', 'nest redis': 'Redis', 'nest nats': 'NATS' }
const NAMES = Object.keys(TITLES)
// The server must not disconnect a subscriber that lags behind as a slow consumer.
const BROKERS = { 'nest redis': startRedis, 'nest nats': () => startNats('max_pending: 1GB\n') }
/** `share` is the part of `--calls` that a case makes, and `values` the replies to each. */
const CASES = {
  '1 request': { method: 'send', pattern: 'echo', concurrency: 1, share: 1 / 5, values: 1 },
  '64 requests': { method: 'send', pattern: 'echo', concurrency: 64, share: 1, values: 1 },
  streams: { method: 'send', pattern: 'ticks', concurrency: 2, share: 1 / 200, values: 1_000 },
  '1 event': { method: 'emit', pattern: 'note', concurrency: 1, share: 1 / 5, values: 1 },
  '64 events': { method: 'emit', pattern: 'note', concurrency: 64, share: 1, values: 1 },
}
/** `pacedShare` replaces `share` after the warm-up. */
const MODERATE = {
  [`requests, ${PER_SECOND}/s`]: { ...CASES['1 request'], pacedShare: 1 / 60 },
  [`events, ${PER_SECOND}/s`]: { ...CASES['1 event'], pacedShare: 1 / 60 },
}

export const about = 'a NestJS application, beside the TCP, Redis and NATS transports of NestJS'

export const options = {
  calls: { default: 30_000, min: 200, about: 'concurrent requests, or events, of one run' },
  ...OPTIONS,
}

/** @type {(settings: { calls: number, runs: number, tls: boolean }, log: Function) => Promise<object>} */
export function run({ calls, runs, tls }, log) {
  const present = NAMES.filter((name) => absence(name) === undefined)
  return withEnds(present, tls, async (ends) => {
    const cases = {}
    for (const [title, { share, pacedShare, ...rest }] of Object.entries({ ...CASES, ...MODERATE })) {
      const load = (/** @type {any} */ pair, /** @type {boolean} */ isWarmUp) => {
        const isPaced = pacedShare !== undefined && !isWarmUp
        return loadOnce(pair, { ...rest, isPaced, count: Math.ceil(calls * (isPaced ? pacedShare : share)) })
      }
      cases[title] = await contest(ends, load, { title, runs, log })
    }
    const absent = NAMES.filter((name) => !present.includes(name)).map((name) => [name, absence(name)])
    return { name: 'nestjs', cases, absent: Object.fromEntries(absent) }
  })
}

export const figures = Object.fromEntries(Object.keys(CASES).map((title) => [title, 'higher']))

/** @type {(settings: any) => import('../runner/slices.js').Rig[]} */
export function rigs({ tls }) {
  const loadsOf = (ends) =>
    Object.entries(CASES).map(([title, load]) => {
      const rate = timed((count) => loadOnce(ends, { count, ...load }), 4)
      return [title, async (ms) => ({ [title]: load.values * (await rate(ms)) })]
    })
  const open = (use) => withEnds(['rx-cluster'], tls, (ends) => use(Object.fromEntries(loadsOf(ends['rx-cluster']))))
  return [{ name: '', open }]
}

/** @type {<T>(names: string[], isTls: boolean, use: (ends: any) => Promise<T>) => Promise<T>} */
async function withEnds(names, isTls, use) {
  const pool = new WorkerPool()
  const brokers = []
  try {
    const ends = {}
    for (const name of names) {
      const cluster = await clusterOf(2, isTls)
      const port = await freePort()
      const broker = await BROKERS[name]?.()
      brokers.push(broker)
      const [server, client] = [pool.start(WORKER), pool.start(WORKER)]
      await Promise.all([server, client].map((end, pid) => end.call('open', { ...cluster, name, pid, port, broker })))
      ends[name] = { server, client, pids: [server.child.pid, client.child.pid].concat(broker?.pid ?? []) }
    }
    return await use(ends)
  } finally {
    await pool.terminate()
    for (const broker of brokers) broker?.close()
  }
}

/** @type {(result: Record<string, any>) => string[]} */
export const lines = (result) => linesOf(TITLES, result)

/** Returns the number of replies or events. @type {(ends: any, load: any) => Promise<number>} */
async function loadOnce({ server, client }, load) {
  const replies = await client.call('load', load)
  // An event counts once its handler has run, because `emit` to a broker waits for no handler.
  const values = load.method === 'emit' ? await server.call('handle', load.count) : replies
  if (values !== load.count * load.values) throw new Error(`only ${values} values arrived`)
  return values
}
